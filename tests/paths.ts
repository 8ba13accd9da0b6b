/**
 * Paths in the checkout, without a path library.
 *
 * @module
 */

/** The path that a `file:` URL names. */
export function fromFileUrl(url: URL): string {
  return decodeURIComponent(url.pathname);
}

/** The root of the checkout, with a trailing slash. */
export const repositoryRoot: string = fromFileUrl(new URL("..", import.meta.url));

/**
 * The files that the build embeds in the executable, and that the HTTP port serves.
 *
 * @module
 */

/** A JavaScript module in one file, and its type declarations. */
export interface ServedModule {
  readonly code: string;
  readonly types: string;
}

/** The dashboard's sources are bundled into one script and one style sheet. */
export type DashboardFiles = Readonly<
  Record<"page.html" | "icon.svg" | "main.js" | "main.css", string>
>;

/**
 * Opens the dashboard in a real browser, and records any errors.
 *
 * @module
 */

import {
  type Browser,
  type BrowserContextOptions,
  chromium,
  type Page,
} from "npm:playwright-core@1.66.1";
import { waitSeconds } from "../waiting.ts";

/** Finds Chromium through the environment variable or on the PATH. */
function findChromium(): string {
  const named = Deno.env.get("CHROMIUM");
  if (named !== undefined) return named;
  const { stdout } = new Deno.Command("sh", { args: ["-c", "command -v chromium"] }).outputSync();
  const path = new TextDecoder().decode(stdout).trim();
  if (path !== "") return path;
  throw new Error("There is no chromium on this machine: install it, or name it by CHROMIUM");
}

export class TestBrowser implements AsyncDisposable {
  readonly #browser: Browser;
  /** Script errors, Content Security Policy violations, and requests to other hosts. */
  readonly problems: string[] = [];

  private constructor(browser: Browser) {
    this.#browser = browser;
  }

  static async open(): Promise<TestBrowser> {
    return new TestBrowser(
      await chromium.launch({
        executablePath: findChromium(),
        // Containers have little shared memory.
        args: ["--disable-dev-shm-usage"],
      }),
    );
  }

  /** Opens a page in its own browser profile. */
  async page(url: string, options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext({
      viewport: { width: 1280, height: 900 },
      // The accessibility check would measure the contrast of a color that is still changing.
      reducedMotion: "reduce",
      ...options,
    });
    context.setDefaultTimeout(waitSeconds * 1_000);
    const page = await context.newPage();
    page.on("pageerror", (error) => this.problems.push(error.stack ?? error.message));
    page.on("console", (message) => {
      // Failed requests are expected, because tests kill nodes.
      const isExpected = message.text().startsWith("Failed to load resource");
      if (message.type() === "error" && !isExpected) this.problems.push(message.text());
    });
    page.on("request", (request) => {
      const { protocol, origin } = new URL(request.url());
      if (protocol !== "blob:" && origin !== new URL(url).origin) this.problems.push(request.url());
    });
    // Without its files the page stays blank, and a test reports only a timeout.
    page.on("requestfailed", (request) => {
      if (request.resourceType() === "fetch") return;
      console.log(`Cannot load ${request.url()}: ${request.failure()?.errorText}`);
    });
    await page.goto(url);
    return page;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close();
  }
}

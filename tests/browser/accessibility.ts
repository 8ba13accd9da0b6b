/**
 * Finds accessibility problems for keyboard, screen reader and low-vision users.
 *
 * @module
 */

import axe from "npm:axe-core@4.14.2";
import type { Page } from "npm:playwright-core@1.66.1";

/**
 * The serious findings on a page, each with its first location. The page must be opened with
 * `bypassCSP`.
 */
export async function seriousFindings(page: Page): Promise<string[]> {
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => {
    return (globalThis as unknown as { axe: typeof axe }).axe.run();
  });
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .map(({ id, help, nodes }) => `${id}: ${help}: ${nodes[0]?.html}`);
}

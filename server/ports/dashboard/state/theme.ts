/**
 * The light or dark theme. It follows the system until the user chooses one.
 *
 * @module
 */

import { effect, signal } from "@preact/signals";

const KEY = "flowmq-theme";
const THEMES = ["system", "light", "dark"] as const;
export type Theme = (typeof THEMES)[number];

const dark = matchMedia("(prefers-color-scheme: dark)");
const isSystemDark = signal(dark.matches);
dark.addEventListener("change", ({ matches }) => isSystemDark.value = matches);

const storedTheme = localStorage.getItem(KEY);

export const theme = signal<Theme>(THEMES.find((one) => one === storedTheme) ?? "system");

/** Whether the dark theme is active. Charts need this to pick their colors. */
export function isDark(): boolean {
  return theme.value === "system" ? isSystemDark.value : theme.value === "dark";
}

export function nextTheme(): void {
  theme.value = THEMES[(THEMES.indexOf(theme.value) + 1) % THEMES.length]!;
  localStorage.setItem(KEY, theme.value);
}

effect(() => {
  const { dataset } = document.documentElement;
  if (theme.value === "system") delete dataset["theme"];
  else dataset["theme"] = theme.value;
});

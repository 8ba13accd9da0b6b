/**
 * Writes settings as `config_file.ts` reads them, each with where it comes from.
 *
 * @module
 */

import type { Given } from "./arguments.ts";
import { settingName } from "./config_file.ts";
import type { Flag, Flags } from "./flags.ts";
import { resolve } from "../terminal/paths.ts";

/** A setting as programs get it. */
interface SettingJson {
  readonly name: string;
  /** As TOML and JSON have it; `null` for a secret, and where there is no value. */
  readonly value: unknown;
  readonly from: Given["from"] | "default";
  /** The name of the flag or of the variable, or the file with its line. */
  readonly place: string | null;
}

/** Tells the value of a setting, and where it comes from. */
export function settingJson(key: string, flag: Flag, given: Given | undefined): SettingJson {
  const value = flag.isSecret === true ? null : valueOf(flag, given);
  const { from = "default", place = null } = given ?? {};
  return { name: settingName(key), value, from, place };
}

function valueOf(flag: Flag, given: Given | undefined): unknown {
  const value = given === undefined ? flag.default : given.value;
  if (typeof value === "boolean") return value;
  if (flag.kind === "list") return given?.texts ?? [];
  const text = given?.texts.at(-1) ?? flag.defaultText;
  if (text === "") return null;
  if (typeof value === "number" && String(value) === text) return value;
  if (flag.kind !== "value") return text;
  if (flag.hasParts === true) return text.split(",").map((part) => part.trim());
  // A relative path would mean another place in a file elsewhere.
  return flag.isPath === true && given !== undefined ? resolve(text) : text;
}

/**
 * Writes a file that sets what was given. All else is there as comments: defaults, secrets, and the form of
 * settings without a value.
 */
export function settingsText(
  settings: Flags,
  given: ReadonlyMap<PropertyKey, Given>,
): string[] {
  const rows = Object.entries(settings).map(([key, flag]) => {
    const found = given.get(key);
    const { name, value, place } = settingJson(key, flag, found);
    const form = "valueName" in flag ? flag.valueName : true;
    const setting = `${name} = ${JSON.stringify(value ?? form).replaceAll('","', '", "')}`;
    if (found === undefined) return [`# ${setting}`, value === null ? "not set" : "default"];
    return value === null ? [`# ${setting}`, `secret, from ${place}`] : [setting, place];
  });
  // The members of a large cluster are longer than the others need.
  const width = Math.min(48, Math.max(...rows.map(([setting]) => setting!.length)));
  return rows.map(([setting, note]) => `${setting!.padEnd(width)}  # ${note}`);
}

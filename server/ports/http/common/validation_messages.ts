/**
 * Words validation errors in terms of the HTTP request, not of the validator or the client library.
 *
 * @module
 */

/** An error from the JSON Schema validator. */
interface SchemaError {
  readonly keyword: string;
  /** A JSON pointer to the invalid value. */
  readonly instancePath: string;
  readonly message: string;
  readonly params: object;
}

/** The parameters of the keywords that get their own wording. */
interface Params {
  readonly type?: string | readonly string[];
  readonly requiredProperties?: readonly string[];
  readonly additionalProperties?: readonly string[];
  readonly allowedValues?: readonly unknown[];
  readonly limit?: number;
}

/** Returns one phrase per problem in a request body, such as `[0].operation is required`. */
export function describeBodyErrors(errors: readonly SchemaError[]): string[] {
  // A "boolean" error repeats the "additionalProperties" error of its parent.
  const specific = errors.filter(({ keyword }) => keyword !== "boolean");
  const isReported = (path: string): boolean =>
    specific.some(({ instancePath }) => `${instancePath}/`.startsWith(`${path}/`));
  return specific.flatMap((error) => {
    const { requiredProperties, additionalProperties } = error.params as Params;
    const pathOf = (name: string): string =>
      `${error.instancePath}/${name.replaceAll("~", "~0").replaceAll("/", "~1")}`;
    if (requiredProperties !== undefined) {
      return requiredProperties.map((name) => `${fieldName(pathOf(name))} is required`);
    }
    if (additionalProperties === undefined) {
      return `${fieldName(error.instancePath)} ${requirementOf(error)}`;
    }
    // In a map, such as `tags`, the validator also lists the keys of invalid values here.
    const unknown = additionalProperties.map(pathOf).filter((path) => !isReported(path));
    if (unknown.length === 0) return [];
    return `unknown field${unknown.length === 1 ? "" : "s"} ${unknown.map(fieldName).join(", ")}`;
  });
}

/** Converts a JSON pointer such as `/0/operation` to `[0].operation`. */
function fieldName(pointer: string): string {
  if (pointer === "") return "the body";
  return pointer.replace(/\/(\d+)(?=\/|$)/g, "[$1]").replace(/^\//, "").replaceAll("/", ".")
    .replaceAll("~1", "/").replaceAll("~0", "~");
}

function requirementOf({ keyword, message, params }: SchemaError): string {
  const { type = [], allowedValues = [], limit } = params as Params;
  switch (keyword) {
    case "type":
      return `must be ${[type].flat().map(withArticle).join(" or ")}`;
    case "enum":
      return `must be one of ${allowedValues.join(", ")}`;
    case "minimum":
      return `must be at least ${limit}`;
    case "maximum":
      return `must be at most ${limit}`;
    default:
      return message;
  }
}

function withArticle(type: string): string {
  return type === "null" ? type : `${/^[aeiou]/.test(type) ? "an" : "a"} ${type}`;
}

/**
 * Replaces the client's duration options in an error message with the query parameters that set
 * them, such as `uniqueForMs` with `unique-for`.
 */
export function useQueryNames(message: string, query: object): string {
  const renamed = message.replace(/\b([a-z][A-Za-z]*)Ms\b/g, (option, stem: string) => {
    const parameter = stem.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    return Object.hasOwn(query, parameter) ? parameter : option;
  });
  // The option's name carried the unit of the numbers.
  return renamed !== message && /\d/.test(renamed) ? `${renamed} (in milliseconds)` : renamed;
}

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
  readonly allowedValues?: readonly unknown[];
  readonly limit?: number;
}

/** Returns one phrase per problem in a request body, such as `[0].operation is required`. */
export function describeBodyErrors(errors: readonly SchemaError[]): string[] {
  // Each unknown field has a "boolean" error. The "additionalProperties" error of their parent
  // repeats them, but is missing if the validator has stopped at its limit of errors.
  const unknown = errors.filter(({ keyword }) => keyword === "boolean");
  return errors.flatMap((error) => {
    if (error === unknown[0]) {
      const names = unknown.map(({ instancePath }) => fieldName(instancePath));
      return `unknown field${names.length === 1 ? "" : "s"} ${names.join(", ")}`;
    }
    if (error.keyword === "boolean" || error.keyword === "additionalProperties") return [];
    const { requiredProperties } = error.params as Params;
    if (requiredProperties === undefined) {
      return `${fieldName(error.instancePath)} ${requirementOf(error)}`;
    }
    return requiredProperties.map((name) =>
      `${fieldName(`${error.instancePath}/${name}`)} is required`
    );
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

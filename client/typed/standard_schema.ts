/**
 * The interface that zod, valibot, arktype and others implement; see https://standardschema.dev.
 *
 * It is declared here so that programs that import the client by URL need no package for its types.
 *
 * @module
 */

/** A Standard Schema, as implemented by zod (3.24+), valibot (1.0+), arktype (2.0+) and others. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The Standard Schema properties. */
  readonly "~standard": {
    readonly version: 1;
    /** The name of the schema library. */
    readonly vendor: string;
    /** Validates a value, and returns the output or the issues. */
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** The input and output types. Not present at runtime. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The result of a validation: the output value, or the issues. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

/** A validation issue. */
export interface SchemaIssue {
  /** The error message. */
  readonly message: string;
  /** The path to the invalid value: property names and array indexes, outermost first. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The header that marks a body as text or bytes. `client/typed/type_mark.ts` has its rules. */
export const TYPE_HEADER = "flowmq-type";

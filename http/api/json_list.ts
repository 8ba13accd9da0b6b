/**
 * Answers with a list in JSON that is written as it is read: however long it gets, it takes little memory.
 *
 * @module
 */

const encoder = new TextEncoder();

/**
 * Answers with `{"NAME":[…]}`. What fails before the first item fails the request.
 *
 * @param max The most items that the answer has.
 */
export async function jsonList<T>(
  name: string,
  items: AsyncGenerator<T, void>,
  max: number,
  jsonOf: (item: T) => object,
): Promise<Response> {
  let next = await items.next();
  let count = 0;
  const stream = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(encoder.encode(`{${JSON.stringify(name)}:[`)),
    async pull(controller) {
      if (next.done || count === max) {
        controller.enqueue(encoder.encode("]}\n"));
        controller.close();
        await items.return();
        return;
      }
      const comma = count++ === 0 ? "" : ",";
      controller.enqueue(encoder.encode(comma + JSON.stringify(jsonOf(next.value))));
      if (count < max) next = await items.next();
    },
    async cancel() {
      await items.return();
    },
  });
  return new Response(stream, { headers: { "content-type": "application/json" } });
}

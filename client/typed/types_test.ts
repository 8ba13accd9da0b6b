/**
 * Type-level tests of what must and must not compile. Nothing here runs.
 *
 * @module
 */

import type {
  Client,
  Consumer,
  ConsumerBatch,
  Delivery,
  MessageBody,
  MessageToQueue,
  NamedProducer,
  OutgoingMessage,
  Queue,
  Receipt,
  Schedules,
} from "../mod.ts";
import type { StandardSchema } from "./standard_schema.ts";

/** An interface, because TypeScript treats interfaces differently from other object types. */
interface Job {
  readonly to: string;
  readonly pages?: number;
}

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends (<T>() => T extends B ? 1 : 2) ? true
  : false;
const same = <A, B>(_equal: Equal<A, B>) => {};

/** A program that gives its queues no type parameters must compile. */
export function before(client: Client): void {
  const queue: Queue = client.queue("jobs");
  const consumer: Consumer = queue.consume();
  const work = async (delivery: Delivery) => void await delivery.ack();
  const batches = async (batch: ConsumerBatch) => {
    for (const delivery of batch) await work(delivery);
    for (const [delivery, error] of batch.notReturned) console.log(delivery.id, error);
  };
  const messages: OutgoingMessage[] = [{ body: "text" }, { body: new Uint8Array(1) }];
  const bytes: number = messages.reduce((sum, { body }) => sum + body.length, 0);
  const follow: MessageToQueue = { queue: "next", body: "text" };
  const sent: (string | Uint8Array)[] = [];
  const receipt = {} as Receipt;
  // Mocks of a queue and a client, as users write them in tests.
  const fake: Pick<Queue, "publish"> = {
    publish: (body) => {
      sent.push(body);
      return Promise.resolve(receipt);
    },
  };
  const clients: Pick<Client, "queue">[] = [{ queue: (name) => client.queue(name.trim()) }];
  const publish = (...[body]: Parameters<Queue["publish"]>) => body.length;
  const producer: Promise<NamedProducer> = queue.producer("importer");
  const producerOfAny: Promise<NamedProducer> = client.queue("jobs").producer("importer");
  const schedules: Schedules[] = [queue.schedules, client.queue("jobs").schedules];
  const later: ReturnType<Client["queue"]> = client.queue("later");
  void [
    producer,
    producerOfAny,
    schedules,
    consumer,
    batches,
    bytes,
    follow,
    fake,
    clients,
    publish,
    later.publish("text"),
  ];
}

/** Queues without a schema. */
export function untyped(client: Client, job: Job, record: Record<string, unknown>): void {
  const queue = client.queue("jobs");
  for (const body of ["text", new Uint8Array(), 1, true, null, job, record, [job], { a: [1] }]) {
    void queue.publish(body);
  }
  void queue.publishBatch([{ body: job }, { body: "text" }]);
  // @ts-expect-error A promise must be awaited first.
  void queue.publish(Promise.resolve("text"));
  // @ts-expect-error Not JSON-serializable.
  void queue.publish(undefined);
  // @ts-expect-error Not JSON-serializable.
  void queue.publish(5n);
  same<typeof queue, Queue<unknown, MessageBody>>(true);
  const declared = client.queue<Job>("jobs");
  same<typeof declared, Queue<Job>>(true);
  void declared.work(({ value }) => same<typeof value, Job>(true));
  // @ts-expect-error It has no `to`.
  void declared.publish({ pages: 5 });
  // @ts-expect-error The value has not been validated.
  const jobs: Queue<Job> = queue;
  const read = async (delivery: Delivery) => {
    same<typeof delivery.value, unknown>(true);
    await delivery.ack({ publish: [{ queue: "next", body: job }] });
  };
  void [jobs, read];
}

/** Queues with a schema. */
export function typed(
  client: Client,
  schema: StandardSchema<Job>,
  reading: StandardSchema<{ at: string; count?: number }, { at: Date; count: number }>,
): void {
  const jobs = client.queue("jobs", { schema });
  same<typeof jobs, Queue<Job>>(true);
  same<typeof jobs, ReturnType<typeof named>>(true);
  function named() {
    return client.queue<Job>("jobs", { schema });
  }
  void jobs.publish({ to: "ada" });
  // @ts-expect-error It has no `to`.
  void jobs.publish({ pages: 5 });
  // @ts-expect-error Every body must be a job.
  void jobs.publishBatch([{ body: { to: "ada" } }, { body: "text" }]);
  // @ts-expect-error Not a job.
  void jobs.prepare("text");
  // @ts-expect-error A string is not a job.
  const plain: Queue = jobs;

  const visits = client.queue("visits", { schema: reading });
  void visits.publish({ at: "2026-05-01" });
  // @ts-expect-error The schema expects a string.
  void visits.publish({ at: new Date() });
  const read = async () => {
    for await (const delivery of visits.consume()) {
      same<typeof delivery.value, { at: Date; count: number }>(true);
      const any: Delivery = delivery;
      // @ts-expect-error The value type differs.
      const job: Delivery<Job> = delivery;
      void [any, job];
    }
    for await (const { deliveries } of jobs.consume().batches(5)) {
      same<typeof deliveries, readonly Delivery<Job>[]>(true);
    }
    await visits.work(({ value }) => same<typeof value, { at: Date; count: number }>(true));
    await jobs.work(() => {}, { onFailure: (_error, { value }) => same<typeof value, Job>(true) });
    for (const { value } of await jobs.receive()) same<typeof value, Job>(true);
    // Peeking does not validate, so the value's type is `unknown`.
    for await (const { value } of jobs.peek()) same<typeof value, unknown>(true);
    const producer = await jobs.producer("importer");
    await producer.publish({ to: "ada" });
    // @ts-expect-error Not a job.
    await producer.publish("text");
  };
  void [plain, read];
}

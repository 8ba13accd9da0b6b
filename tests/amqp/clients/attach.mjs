// Attaches many consumers on one connection to AMQP_URL, in several ways, and prints how many
// milliseconds each way took, as JSON.
import amqp from "amqplib";

const [queue, count] = [process.argv[2], Number(process.argv[3])];
const times = (length, make) => Promise.all(Array.from({ length }, make));

async function attach(channelCount) {
  const connection = await amqp.connect(process.env.AMQP_URL, { noDelay: true });
  const channels = await times(channelCount, () => connection.createChannel());
  await Promise.all(channels.map((channel) => channel.prefetch(10)));
  const start = performance.now();
  // amqplib sends a channel's next method only after the reply to the previous one.
  await times(count, (_, at) => channels[at % channelCount].consume(queue, () => {}));
  const ms = performance.now() - start;
  await connection.close();
  return ms;
}

console.log(JSON.stringify({ oneChannel: await attach(1), channelEach: await attach(count) }));

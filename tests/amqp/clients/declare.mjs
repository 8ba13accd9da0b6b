// Declares a quorum queue on the node at AMQP_URL.
import amqp from "amqplib";

const connection = await amqp.connect(process.env.AMQP_URL);
const channel = await connection.createChannel();
await channel.assertQueue(process.argv[2], { arguments: { "x-queue-type": "quorum" } });
await connection.close();

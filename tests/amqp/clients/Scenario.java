// RPC through a server-named reply queue, and redelivery after a channel closes.
import com.rabbitmq.client.*;
import java.io.IOException;
import java.util.concurrent.*;

public class Scenario {
  public static void main(String[] arguments) throws Exception {
    var factory = new ConnectionFactory();
    factory.setUri(System.getenv("AMQP_URL"));
    try (var connection = factory.newConnection()) {
      var caller = connection.createChannel();
      caller.queueDeclare("java", true, false, false, null);
      var replyQueue = caller.queueDeclare().getQueue();
      var replies = consume(caller, replyQueue, true);
      caller.confirmSelect();
      var request = new AMQP.BasicProperties.Builder().correlationId("42").replyTo(replyQueue);
      caller.basicPublish("", "java", request.build(), "ping".getBytes());
      caller.waitForConfirmsOrDie(20_000);

      var quitter = connection.createChannel();
      check(!quitter.basicGet("java", false).getEnvelope().isRedeliver(), "a first delivery");
      quitter.close();

      var worker = connection.createChannel();
      var job = consume(worker, "java", false).poll(20, TimeUnit.SECONDS);
      check(job.getEnvelope().isRedeliver(), "a redelivery");
      var reply = new AMQP.BasicProperties.Builder().correlationId(job.getProps().getCorrelationId());
      worker.basicPublish("", job.getProps().getReplyTo(), reply.build(), "pong".getBytes());
      worker.basicAck(job.getEnvelope().getDeliveryTag(), false);

      var answer = replies.poll(20, TimeUnit.SECONDS);
      check(answer.getProps().getCorrelationId().equals("42"), "the request's correlation id");
      check(new String(answer.getBody()).equals("pong"), "the reply's body");
    }
    System.out.println("done");
  }

  static BlockingQueue<GetResponse> consume(Channel channel, String queue, boolean noAck) throws IOException {
    var messages = new LinkedBlockingQueue<GetResponse>();
    channel.basicConsume(queue, noAck, new DefaultConsumer(channel) {
      @Override
      public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        messages.add(new GetResponse(envelope, properties, body, 0));
      }
    });
    return messages;
  }

  static void check(boolean condition, String expected) {
    if (!condition) throw new AssertionError("Expected " + expected);
  }
}

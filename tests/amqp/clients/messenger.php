<?php
// Symfony Messenger's transport: polling, a delay through a dead-letter exchange, and a retry.

require '/usr/share/php/Symfony/Component/Messenger/Bridge/Amqp/autoload.php';

use Symfony\Component\Messenger\Bridge\Amqp\Transport\AmqpTransportFactory;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\Stamp\{DelayStamp, RedeliveryStamp};
use Symfony\Component\Messenger\Transport\Serialization\PhpSerializer;

class Mail
{
    public function __construct(public string $to) {}
}

function check(bool $condition, string $expectation): void
{
    $condition or throw new Exception("Expected that $expectation");
}

function receive($transport): Envelope
{
    for ($poll = 0; $poll < 1000; $poll++, usleep(20_000)) {
        foreach ($transport->get() as $envelope) return $envelope;
    }
    throw new Exception('No message arrived');
}

$dsn = getenv('AMQP_URL') . '/%2f/messages';
$transport = (new AmqpTransportFactory())->createTransport($dsn, [], new PhpSerializer());

$start = microtime(true);
$transport->send(new Envelope(new Mail('later'), [new DelayStamp(1500)]));
$transport->send(new Envelope(new Mail('now')));

$first = receive($transport);
check($first->getMessage()->to === 'now', 'the undelayed message comes first');
$transport->ack($first);

$second = receive($transport);
check($second->getMessage()->to === 'later', 'the delayed message follows');
check(microtime(true) - $start >= 1.5, 'the delay has passed');
// This is how the worker retries a failed message.
$transport->send($second->with(new DelayStamp(100), new RedeliveryStamp(1)));
$transport->reject($second);

$third = receive($transport);
check(RedeliveryStamp::getRetryCountFromEnvelope($third) === 1, 'the retry arrives');
$transport->ack($third);
check($transport->getMessageCount() === 0, 'the queue is empty');
echo "done\n";

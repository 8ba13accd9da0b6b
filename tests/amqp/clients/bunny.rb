# A fanout exchange, auto-delete queues, and a consumer that is canceled by its queue's deletion.
require "bunny"
require "timeout"

connection = Bunny.new(ENV.fetch("AMQP_URL")).start
channel = connection.create_channel
exchange = channel.fanout("bunny.scores")
received = Queue.new
canceled = Queue.new

queues = %w[bunny.ada bunny.bob].map { |name| channel.queue(name, auto_delete: true).bind(exchange) }
consumers = queues.map do |queue|
  queue.subscribe(on_cancellation: proc { canceled << queue.name }) do |_, _, body|
    received << "#{queue.name} #{body}"
  end
end

Timeout.timeout(30) do
  exchange.publish("3:1")
  copies = [received.pop, received.pop].sort
  raise "Wrong copies: #{copies}" unless copies == ["bunny.ada 3:1", "bunny.bob 3:1"]

  consumers[0].cancel
  sleep 0.05 while connection.queue_exists?("bunny.ada")
  connection.create_channel.queue_delete("bunny.bob")
  raise "Wrong consumer was canceled" unless canceled.pop == "bunny.bob"
end

connection.close
puts "done"

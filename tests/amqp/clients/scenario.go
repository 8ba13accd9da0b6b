// Pipelined confirms, delivery order, and acks of several messages at once.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"
)

const count = 1000

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	connection := must(amqp.Dial(os.Getenv("AMQP_URL")))
	channel := must(connection.Channel())
	must(channel.QueueDeclare("go", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	check(channel.QueueBind("go", "go.key", "amq.direct", false, nil))
	check(channel.Confirm(false))
	confirms := channel.NotifyPublish(make(chan amqp.Confirmation, count))
	for at := 0; at < count; at++ {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(strconv.Itoa(at))}
		check(channel.PublishWithContext(context.Background(), "amq.direct", "go.key", true, false, message))
	}
	for at := 0; at < count; at++ {
		if !(<-confirms).Ack {
			panic("a publish was nacked")
		}
	}

	check(channel.Qos(20, 0, false))
	deliveries := must(channel.Consume("go", "", false, false, false, false, nil))
	for at := 0; at < count; at++ {
		delivery := <-deliveries
		if string(delivery.Body) != strconv.Itoa(at) {
			panic(fmt.Sprintf("expected message %d, got %q", at, delivery.Body))
		}
		if at%10 == 9 {
			check(delivery.Ack(true))
		}
	}
	check(channel.Close())
	if left := must(must(connection.Channel()).QueueDelete("go", false, false, false)); left != 0 {
		panic(fmt.Sprintf("%d messages were left", left))
	}
	check(connection.Close())
	fmt.Println("done")
}

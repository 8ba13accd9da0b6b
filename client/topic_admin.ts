/**
 * Creates, changes, deletes and lists topics.
 *
 * @module
 */

import { type TopicInfo, topicTarget } from "../format/topic.ts";
import type { QueueHost } from "./queue_host.ts";
import {
  checkBareTopicName,
  type CreateTopicOptions,
  deleteTopic,
  type DeleteTopicOptions,
  type EditTopicOptions,
  listTopics,
  type ListTopicsOptions,
  putTopic,
} from "./topics/topic_requests.ts";

/**
 * Manages the topics of a cluster; see `Client.topics`. To publish or subscribe, use
 * `Client.topic()`.
 */
export class Topics {
  readonly #host: QueueHost;

  /**
   * Use `Client.topics` to get an instance.
   *
   * @ignore
   */
  constructor(host: QueueHost) {
    this.#host = host;
  }

  /**
   * Creates a topic. Creating it again with the same options does nothing.
   *
   * @param name Up to 249 bytes of UTF-8 without control characters.
   * @param options Options of the topic, timeout and abort signal.
   * @returns The topic.
   * @throws {FlowMQError} with code `topicExists` when the topic exists with other options, or a
   *   queue is named `topic:NAME`.
   */
  async create(name: string, options: CreateTopicOptions = {}): Promise<TopicInfo> {
    checkBareTopicName("a topic name", name);
    return await putTopic(this.#host.core, "create", name, options);
  }

  /**
   * Creates a topic, or changes the options of one that exists. Options that you do not name stay
   * as they are.
   *
   * @param name Up to 249 bytes of UTF-8 without control characters.
   * @param options Options of the topic, timeout and abort signal.
   * @returns The topic.
   * @throws {FlowMQError} with code `topicExists` when a queue is named `topic:NAME`.
   */
  async ensure(name: string, options: EditTopicOptions = {}): Promise<TopicInfo> {
    checkBareTopicName("a topic name", name);
    return await putTopic(this.#host.core, "ensure", name, options);
  }

  /**
   * Changes options of a topic. Options that you do not name stay as they are.
   *
   * @param name The topic name.
   * @param options The options to change, timeout and abort signal.
   * @returns The topic.
   * @throws {TopicNotFoundError} when the topic does not exist.
   */
  async edit(name: string, options: EditTopicOptions): Promise<TopicInfo> {
    return await putTopic(this.#host.core, "edit", name, options);
  }

  /**
   * Deletes a topic, and the subscriptions from and to it.
   *
   * @param name The topic name.
   * @param options Conditions, timeout and abort signal.
   * @throws {TopicNotFoundError} when the topic does not exist.
   * @throws {FlowMQError} with code `topicInUse` when copies still wait for their queues, unless
   *   `force` is set; with `ifUnused`, also when the topic has subscriptions.
   */
  async delete(name: string, options: DeleteTopicOptions = {}): Promise<void> {
    try {
      await deleteTopic(this.#host.core, name, options);
    } finally {
      this.#host.invalidate(topicTarget(name));
    }
  }

  /**
   * Lists the topics of the cluster, with their counts.
   *
   * @param options A filter, and the timeout for each page of results.
   * @returns The topics, sorted by name.
   */
  async list(options: ListTopicsOptions = {}): Promise<TopicInfo[]> {
    return await listTopics(this.#host.core, options);
  }
}

/**
 * The client's errors, IDs and tokens, for the code that every command shares. Importing them from
 * the other entry points would load the whole client into every node. It is not part of the public
 * API.
 *
 * @module
 */

export { FlowMQError, isUpgradeDeferred, QueueNotFoundError } from "./common/errors.ts";
export { parseJobId } from "./common/job_id.ts";
export { parseMessageId } from "./common/message_id.ts";
export { makeToken } from "./manage/users.ts";
export { withTypeMark } from "./typed/type_mark.ts";
export { asTopicError } from "./topics/routing_key.ts";
export { TopicNotFoundError } from "./common/topic_not_found.ts";

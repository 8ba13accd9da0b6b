/**
 * Maps AMQP messages to FlowMQ messages and back.
 *
 * A message stores its encoded properties in one header, so that AMQP consumers get them exactly as
 * sent. Other clients and header subscriptions use **views**: copies of the values as text headers.
 *
 * @module
 */

export { deadLetterSettings } from "./dead_letter_settings.ts";
export { importDeaths } from "./death_headers.ts";
export { X_DELAY } from "./delay_header.ts";
export { type EncodedMessage, MessageEncoder, withoutBcc } from "./message_encoder.ts";
export { MessageRenderer, type RenderedMessage, type StoredMessage } from "./message_renderer.ts";
export { CACHED_BYTES_MAX, headerName, headerText, keyOfView, PROPERTIES_HEADER } from "./views.ts";
export { nativePriority } from "./priority.ts";

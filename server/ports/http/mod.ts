/**
 * The HTTP port of a node: the HTTP API, health checks, metrics and the client module.
 *
 * @module
 */

export { type HttpOptions, type HttpServer, serveHttp } from "./server.ts";

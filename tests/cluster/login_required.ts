import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";

/**
 * Waits until a node rejects connections without a token. A follower learns of the first user after
 * the leaders, which already deny the requests of such a connection.
 */
export function untilLoginRequired(server: string): Promise<void> {
  return until(`${server} requires authentication`, async () => {
    try {
      await (await connect(server)).close();
      return false;
    } catch (error) {
      if (error instanceof FlowMQError && error.code === ErrorCode.loginRequired) return true;
      throw error;
    }
  });
}

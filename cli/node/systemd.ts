/**
 * Reports a node's state to systemd, for units with `Type=notify`. See sd_notify(3).
 *
 * @module
 */

import type { Logger } from "../../server/broker/common/logger.ts";
import { sendDatagram } from "../../lib/runtime/platforms/deno_libc.ts";
import { safeLine } from "../terminal/safe_text.ts";

/** Sends a state notification, with an optional line for `systemctl status`. */
export type NotifySystemd = (state: "READY" | "WATCHDOG" | "STOPPING", status?: string) => void;

/**
 * Returns the interval between watchdog pings, or `undefined` if the watchdog is off.
 *
 * @param limitMicroseconds The value of `WATCHDOG_USEC`. systemd kills a node that sends no ping
 *   for this long.
 */
export function watchdogMs(limitMicroseconds: string | undefined): number | undefined {
  return Number(limitMicroseconds) / 4_000 || undefined;
}

/**
 * Returns the notification function, which does nothing without a service manager.
 *
 * @param socketName The value of `NOTIFY_SOCKET`.
 */
export function systemdNotifier(socketName: string | undefined, log: Logger): NotifySystemd {
  return (state, status) => {
    if (socketName === undefined || socketName === "") return;
    try {
      // Escape newlines, which would inject another directive.
      const line = status === undefined ? "" : `\nSTATUS=${safeLine(status)}`;
      sendDatagram(socketName, `${state}=1${line}`);
    } catch (error) {
      log.warn("Cannot notify systemd of this node's state", { error });
    }
  };
}

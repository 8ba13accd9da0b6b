/**
 * The page layout: navigation, the live status indicator and notifications.
 *
 * @module
 */

import { type ComponentChildren, Fragment } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { live, streamError } from "../state/live.ts";
import { cluster, useFreshCluster } from "../state/nodes.ts";
import { dismiss, notices } from "../state/notices.ts";
import { link, route } from "../state/route.ts";
import { currentUser, hasPermission, logOut } from "../state/session.ts";
import { nextTheme, theme } from "../state/theme.ts";

const THEME_ICONS = { system: "◐", light: "☀", dark: "☾" } as const;

export function Layout({ children }: { children: ComponentChildren }) {
  const main = useRef<HTMLElement>(null);
  const [section = "queues", name = ""] = route.value;
  const isFirst = useRef(true);
  useEffect(() => {
    // Move the focus so that screen readers start at the top of the new page.
    if (!isFirst.current) main.current!.focus({ preventScroll: true });
    if (!isFirst.current) scrollTo(0, 0);
    isFirst.current = false;
    document.title = name === "" ? "FlowMQ" : `${name} – FlowMQ`;
  }, [section, name]);
  const user = currentUser.value?.user ?? null;
  return (
    <>
      <a
        class="skip"
        href="#main"
        onClick={(event) => {
          event.preventDefault();
          main.current!.focus();
        }}
      >
        Skip to content
      </a>
      <header class="top">
        <a class="brand" href="#/">
          <Logo />FlowMQ
        </a>
        <nav aria-label="Pages">
          <a href="#/" aria-current={section === "queues" ? "page" : undefined}>Queues</a>
          <a href={link("topics")} aria-current={section === "topics" ? "page" : undefined}>
            Topics
          </a>
          <a href={link("policies")} aria-current={section === "policies" ? "page" : undefined}>
            Policies
          </a>
          {hasPermission("monitor") && (
            <a
              href={link("connections")}
              aria-current={section === "connections" ? "page" : undefined}
            >
              Connections
            </a>
          )}
          <a href={link("cluster")} aria-current={section === "cluster" ? "page" : undefined}>
            Cluster
          </a>
        </nav>
        <LiveIndicator />
        <button
          type="button"
          class="plain"
          onClick={nextTheme}
          title="Switch theme: light, dark or system"
        >
          <span aria-hidden="true">{THEME_ICONS[theme.value]}</span>
          <span class="unseen">Theme: {theme.value}</span>
        </button>
        {user !== null && (
          <button
            type="button"
            class="plain log-out"
            onClick={logOut}
            title="Removes the token from this tab"
          >
            <span class="user">{user}</span> · Log out
          </button>
        )}
      </header>
      <ConnectionBanner />
      <main id="main" tabIndex={-1} ref={main}>{children}</main>
      <Notices />
    </>
  );
}

export function Logo() {
  return (
    <svg class="logo" viewBox="0 0 20 20" aria-hidden="true">
      <path d="M2 5h7c4 0 3 10 7 10h2" />
      <path d="M2 10h16" />
      <path d="M2 15h7c4 0 3-10 7-10h2" />
    </svg>
  );
}

/** Shows whether the live data is current. */
function LiveIndicator() {
  const isLive = streamError.value === undefined && live.value !== undefined;
  return (
    <span class={`pulse ${isLive ? "good" : "warn"}`} role="status">
      {isLive ? "live" : streamError.value === undefined ? "connecting" : "reconnecting"}
    </span>
  );
}

/** Shown while this node is unreachable. Every other node serves the dashboard too. */
function ConnectionBanner() {
  useFreshCluster();
  if (streamError.value === undefined) return null;
  const own = cluster.value?.nodeId;
  const others = (cluster.value?.nodes ?? []).flatMap(({ id, address, httpPort }) => {
    if (address === null || httpPort === undefined || id === own) return [];
    const host = address.replace(/:\d+$/, "");
    return [{ id, url: `${location.protocol}//${host}:${httpPort}/${location.hash}` }];
  });
  return (
    <p class="interruption" role="alert">
      {streamError.value}. Retrying.{live.value !== undefined && " The data below is out of date."}
      {others.length > 0 && (
        <>
          {" "}You can also open the dashboard on{" "}
          {others.map(({ id, url }, i) => (
            <Fragment key={id}>
              {i > 0 && ", "}
              <a href={url}>node {id}</a>
            </Fragment>
          ))}.
        </>
      )}
    </p>
  );
}

function Notices() {
  return (
    <div class="notices" role="status">
      {notices.value.map((notice) => (
        <p key={notice.id} class={notice.isError ? "bad" : ""}>
          {notice.text}
          <button type="button" class="plain" aria-label="Dismiss" onClick={() => dismiss(notice)}>
            ✕
          </button>
        </p>
      ))}
    </div>
  );
}

/**
 * A virtualized table: only visible rows are rendered, with spacers for the rest. The page itself
 * scrolls, which avoids nested scrolling on phones.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { count } from "../format/numbers.ts";

export interface Column<T> {
  readonly name: string;
  /** The header text. Defaults to the name. */
  readonly head?: string;
  readonly title?: string;
  readonly isNumber?: boolean;
  /** Hidden on narrow screens. */
  readonly isWide?: boolean;
  /** In pixels. Columns without one share what is left. */
  readonly width?: number;
  readonly cell: (item: T) => ComponentChildren;
}

export interface Sorting {
  readonly by: string;
  readonly isDescending: boolean;
}

interface VirtualTableProps<T> {
  readonly label: string;
  readonly items: readonly T[];
  readonly keyOf: (item: T) => string;
  readonly columns: readonly Column<T>[];
  readonly sorting?: Sorting;
  readonly onSort?: (by: string) => void;
  /**
   * Called when the pointer enters or leaves the table, so that the caller can stop reordering rows
   * under it.
   */
  readonly onHover?: (isPointed: boolean) => void;
}

/** Extra rows rendered outside the viewport, for scrolling and Tab navigation. */
const OVERSCAN_ROWS = 12;

/** The assumed row height until the first row is measured. */
const ROW_PX = 36;

export function VirtualTable<T>(props: VirtualTableProps<T>) {
  const { label, items, keyOf, columns, sorting, onSort, onHover: onPoint } = props;
  const body = useRef<HTMLTableSectionElement>(null);
  const rowPx = useRef(ROW_PX);
  const [[first, end], setRange] = useState([0, 60]);

  useLayoutEffect(() => {
    let frame = 0;
    const updateRange = () => {
      frame = 0;
      const row = body.current?.querySelector<HTMLElement>("tr[aria-rowindex]");
      if (row) rowPx.current = row.getBoundingClientRect().height;
      const above = -(body.current?.getBoundingClientRect().top ?? 0);
      const from = Math.max(0, Math.floor(above / rowPx.current) - OVERSCAN_ROWS);
      const to = Math.ceil((above + innerHeight) / rowPx.current) + OVERSCAN_ROWS;
      setRange((range) => range[0] === from && range[1] === to ? range : [from, to]);
    };
    const scheduleUpdate = () => frame ||= requestAnimationFrame(updateRange);
    updateRange();
    addEventListener("scroll", scheduleUpdate, { passive: true });
    addEventListener("resize", scheduleUpdate);
    return () => {
      cancelAnimationFrame(frame);
      removeEventListener("scroll", scheduleUpdate);
      removeEventListener("resize", scheduleUpdate);
    };
  }, [items.length]);

  const start = Math.min(first, Math.max(0, items.length - 1));
  const shown = items.slice(start, end);
  const gap = (rows: number) =>
    rows > 0 && (
      <tr aria-hidden="true">
        {/* No colSpan, which would reserve width for the columns that are hidden on phones. */}
        <td class="gap" style={{ height: `${rows * rowPx.current}px` }} />
      </tr>
    );
  return (
    <table
      class="list"
      aria-label={`${label}: ${count(items.length)}`}
      aria-rowcount={items.length + 1}
      onPointerEnter={() => onPoint?.(true)}
      onPointerLeave={() => onPoint?.(false)}
    >
      <thead>
        <tr aria-rowindex={1}>
          {columns.map((column) => (
            <Head column={column} sorting={sorting} onSort={onSort} key={column.name} />
          ))}
        </tr>
      </thead>
      <tbody ref={body}>
        {gap(start)}
        {shown.map((item, i) => (
          <tr key={keyOf(item)} aria-rowindex={start + i + 2}>
            {columns.map(({ name, isNumber, isWide, cell }) => (
              <td key={name} class={`${isNumber ? "number" : ""} ${isWide ? "wide" : ""}`}>
                {cell(item)}
              </td>
            ))}
          </tr>
        ))}
        {gap(items.length - start - shown.length)}
      </tbody>
    </table>
  );
}

interface HeadProps<T> {
  readonly column: Column<T>;
  readonly sorting: Sorting | undefined;
  readonly onSort: ((by: string) => void) | undefined;
}

function Head<T>({ column, sorting, onSort }: HeadProps<T>) {
  const { name, head = name, title, isNumber, isWide, width } = column;
  const isSorted = sorting?.by === name;
  const order = !isSorted ? undefined : sorting.isDescending ? "descending" : "ascending";
  return (
    <th
      scope="col"
      class={`${isNumber ? "number" : ""} ${isWide ? "wide" : ""}`}
      aria-sort={order}
      title={title}
      style={width === undefined ? {} : { width: `${width}px` }}
    >
      {onSort === undefined
        ? head
        : (
          <button type="button" class="plain" onClick={() => onSort(name)}>
            {head}
            {isSorted && (
              <span aria-hidden="true" class="order">{sorting.isDescending ? "↓" : "↑"}</span>
            )}
          </button>
        )}
    </th>
  );
}

/**
 * Readers for the cluster membership list.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../../format/member_list.ts";
import { boolean, type Reader, readerOf, record, text, uint, word } from "./readers.ts";

export const listedNode: Reader<ListedNode> = record({
  id: uint,
  peerAddress: text,
  "incarnation?": text,
  "change?": word("joining", "leaving"),
  "since?": uint,
  "missingFrom?": [uint],
  "isDrained?": boolean,
});

export const memberList: Reader<MemberList> = record({
  uid: text,
  revision: uint,
  nodes: readerOf([listedNode]),
  lastId: uint,
  followed: [uint],
});

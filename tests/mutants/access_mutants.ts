/**
 * Mutants of users and permissions.
 *
 * @module
 */

import { MODEL_TEST, type Mutant } from "./mutant.ts";

const MODEL = {
  foundBy: MODEL_TEST,
  why: "it is about what one shard decides by its log",
} as const;

export const ACCESS_MUTANTS: readonly Mutant[] = [
  {
    name: "takes-over-the-producer-of-another-user",
    breaks: "no user can publish as another user",
    edits: [{
      file: "server/queue/machine/session_commands.ts",
      find: "if (before.user === undefined || before.user === user) return true;",
      replace: 'if (before.user === undefined || before.user !== "") return true;',
    }],
    ...MODEL,
  },
  {
    name: "locks-all-users-out",
    breaks: "a user who can manage users can always authenticate",
    edits: [{
      file: "server/queue/tables/access.ts",
      find: 'users.filter(({ allow }) => allow.includes("admin"))',
      replace: "users",
    }],
    ...MODEL,
  },
  {
    name: "keeps-the-connections-of-a-removed-token",
    breaks: "a client whose token was revoked must authenticate again",
    edits: [{
      file: "server/queue/tables/access.ts",
      find: "return token === undefined || (token",
      replace: "return (token",
    }, {
      file: "server/queue/tables/access.ts",
      find: "const token = after.tokens.find((token) => token.hash === hash);",
      replace: "const token = after.tokens.find((token) => token.hash === hash) ?? { endsAtMs };",
    }],
    ...MODEL,
  },
  {
    name: "leaves-users-out-of-the-snapshot",
    breaks: "a snapshot contains the users",
    edits: [{
      file: "server/queue/machine/shard_tables.ts",
      find: "partsOfUsers(this.access.capture()),",
      replace: "[],",
    }],
    ...MODEL,
  },
  {
    name: "forgets-whose-a-session-is",
    breaks: "a session still belongs to its user after a snapshot",
    edits: [{
      file: "server/queue/sessions/session_table.ts",
      find: "...(session.user === undefined ? {} : { user: session.user }),",
      replace: "",
    }],
    ...MODEL,
  },
  {
    name: "judges-requests-before-users-are-settled",
    breaks: "no command runs without permission",
    edits: [{
      file: "server/broker/clients/access_gate.ts",
      find: "    this.#proposed++;\n    this.#isOpen = false;",
      replace: "    this.#proposed++;",
    }],
    foundBy: { file: "tests/simulation/scenarios/access_test.ts" },
    why: "a request has to arrive within one commit",
  },
];

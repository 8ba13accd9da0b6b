/**
 * Lenient parsing of PEM certificates. Real files may have a byte order mark, text between blocks,
 * trailing whitespace, or blocks joined without a newline. Deno and Node silently skip such blocks.
 *
 * @module
 */

/** One `BEGIN`/`END` block. */
interface PemBlock {
  /** The block type, such as `CERTIFICATE`. */
  readonly label: string;
  /** The contents without whitespace: Base64, possibly preceded by headers. */
  readonly body: string;
}

/**
 * Splits PEM text into blocks.
 *
 * @throws {SyntaxError} If a block lacks its `BEGIN` or `END` line.
 */
export function pemBlocks(text: string): PemBlock[] {
  const pattern = /-----BEGIN ([^\n-]+)-----((?:(?!-----BEGIN )[^])*?)-----END \1-----/g;
  const blocks = Array.from(text.matchAll(pattern), ([, label, body]) => {
    return { label: label!, body: body!.replaceAll(/\s/g, "") };
  });
  const delimiters = text.match(/-----(BEGIN|END) /g) ?? [];
  if (delimiters.length === 2 * blocks.length) return blocks;
  throw new SyntaxError("it is truncated: a PEM block has no BEGIN or END line");
}

/** Formats a block in canonical form. */
export function formatPem({ label, body }: PemBlock): string {
  return `-----BEGIN ${label}-----\n${
    body.replaceAll(/.{64}(?!$)/g, "$&\n")
  }\n-----END ${label}-----\n`;
}

/**
 * Returns each certificate in the text as a separate PEM string.
 *
 * @throws {SyntaxError} If one is incomplete.
 */
export function certificatesIn(text: string): string[] {
  return pemBlocks(text).filter(({ label }) => /^(X509 |TRUSTED )?CERTIFICATE$/.test(label))
    .map(({ body }) => formatPem({ label: "CERTIFICATE", body: firstElement(body) }));
}

/** Normalizes certificates for stricter parsers. Returns unparsable text unchanged. */
export function normalizeCertificates(text: string): string {
  try {
    return certificatesIn(text).join("") || text;
  } catch {
    return text;
  }
}

/** Extracts the first DER element (tag, length, contents). OpenSSL may append more data. */
function firstElement(base64: string): string {
  const isValidBase64 = base64.length % 4 === 0 && /^[A-Za-z\d+/]+={0,2}$/.test(base64);
  const bytes = isValidBase64 ? atob(base64) : "";
  const first = bytes.charCodeAt(1);
  const lengthBytes = first < 0x80 ? "" : bytes.slice(2, 2 + first - 0x80);
  let length = first < 0x80 ? first : 0;
  for (const byte of lengthBytes) length = length * 256 + byte.charCodeAt(0);
  const end = 2 + lengthBytes.length + length;
  if (!(end <= bytes.length)) throw new SyntaxError("it contains a corrupt certificate");
  return btoa(bytes.slice(0, end));
}

/**
 * Unmodified SQS clients from npm, conda-forge and installed Debian packages. Some of Debian's are
 * old, and use the query protocol.
 *
 * @module
 */

import { hasConda, installClients } from "../process/client_programs.ts";
import { Shell, type ShellResult } from "../process/shell.ts";

/** Dependencies of the JavaScript clients. */
const packages = ["@aws-sdk/client-sqs@3.1204.0", "sqs-consumer@15.0.5", "sqs-producer@8.0.4"];

/** Dependencies of the Python clients. */
const pythonPackages = ["python", "boto3", "awscli", "celery", "kombu", "pycurl"];

/** A directory with the programs. */
export class SqsPrograms implements Disposable {
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Installs the clients that do not need root, which takes a minute. */
  static async install({ javascript = true, python = hasConda } = {}): Promise<SqsPrograms> {
    const wanted = { npm: javascript ? packages : [], conda: python ? pythonPackages : [] };
    return new SqsPrograms(await installClients("tests/sqs/clients", wanted));
  }

  /**
   * Returns a shell in which clients use only the given server, never a metadata address or the
   * real service.
   */
  shell(url: string): Shell {
    return Shell.withoutProgram(this.directory, {
      SQS_URL: url,
      AWS_ACCESS_KEY_ID: "test",
      AWS_SECRET_ACCESS_KEY: "test",
      AWS_REGION: "us-east-1",
      AWS_DEFAULT_REGION: "us-east-1",
      AWS_EC2_METADATA_DISABLED: "true",
    });
  }

  /** Runs a program against a server. */
  run(line: string, url: string, seconds = 120): Promise<ShellResult> {
    return this.shell(url).run(line, seconds);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.directory, { recursive: true });
  }
}

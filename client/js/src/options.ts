/** @internal The names of FollowOptions. */
export const FOLLOW_OPTIONS = "after bufferBytes signal";

/** @internal Rejects options that are not among the space-separated names. A misspelled filter would otherwise select everything. */
export function checkOptions(options: object, names: string): void {
  const unknown = Object.keys(options).find((name) => !names.split(" ").includes(name));
  if (unknown !== undefined) {
    throw new TypeError(`unknown option ${unknown}; use one of: ${names}`);
  }
}

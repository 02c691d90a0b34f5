import type { Schemas } from "@kaiwa/sdk";

/** Returns a command that writes a file verbatim. */
function writeFile({ name, content }: Schemas["VoiceConfigurationFile"]): string {
  let end = "END_OF_FILE";
  while (content.includes(end)) end += "_";
  return `cat > ${name} <<'${end}'\n${content.replace(/\n$/, "")}\n${end}\n`;
}

/** Packs a voice machine's files and commands into one shell script, so that they need only one download. */
export function installer({ files, commands }: Schemas["VoiceConfiguration"]): string {
  const start = [
    "#!/bin/bash",
    "set -eu",
    "directory=$(mktemp -d)",
    `trap 'rm -r "$directory"' EXIT`,
    'cd "$directory"',
    "",
  ];
  return [...start, ...files.map(writeFile), ...commands, ""].join("\n");
}

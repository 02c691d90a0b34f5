// Mistakes that the package's types must catch. This file is not run.

import type { Kaiwa } from "@kaiwa/sdk";

declare const kaiwa: Kaiwa;
// @ts-expect-error: `body` is required.
await kaiwa.conversations.messages.create("conv_1", {});
// @ts-expect-error: the parameter is misspelled.
await kaiwa.conversations.list({ statsu: "open" });
// @ts-expect-error: the field is misspelled.
for await (const contact of kaiwa.contacts.listAll()) contact.nmae;
// @ts-expect-error: this type of event has no content.
for await (const event of kaiwa.streamEvents()) if (event.type === "policy.changed") event.data?.content;

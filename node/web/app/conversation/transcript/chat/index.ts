/** The content from messaging services is loaded on demand, because most conversations have none. */
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";

const load = () => withCatalogs(import("./ChatContent"), "chat");

export const ChatContent = lazyPage(load, "ChatContent");
export const ChatFooter = lazyPage(load, "ChatFooter");
export const ChatEvent = lazyPage(load, "ChatEvent");

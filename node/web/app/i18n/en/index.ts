import agent from "./agent.json";
import calls from "./calls.json";
import common from "./common.json";
import composer from "./composer.json";
import contacts from "./contacts.json";
import conversation from "./conversation.json";
import demo from "./demo.json";
import errors from "./errors.json";
import inbox from "./inbox.json";
import panel from "./panel.json";
import search from "./search.json";
import shell from "./shell.json";
import ui from "./ui.json";

export default {
  agent,
  calls,
  common,
  composer,
  contacts,
  conversation,
  demo,
  errors,
  inbox,
  panel,
  search,
  shell,
  ui,
};

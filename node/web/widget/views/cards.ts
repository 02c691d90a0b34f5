// The forms and cards of a conversation, which are left out of the first download.

export { awayView } from "./away";
export {
  addressForm,
  callbackForm,
  downloadTranscript,
  emailTranscriptForm,
  endForm,
  forgetForm,
  nameForm,
  ratingForm,
} from "./forms";
export { editLastMessage, messageItems } from "./message-actions";

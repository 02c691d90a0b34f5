import parsePhoneNumber from "libphonenumber-js/min";

/** Groups the digits of an E.164 number. Returns it unchanged if it is unknown, or if parsing would drop a digit. */
export function formatPhone(number: string): string {
  const parsed = parsePhoneNumber(number);
  return parsed?.number === number ? parsed.formatInternational() : number;
}

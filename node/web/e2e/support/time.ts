const now = new Date();
const hoursBehindUtc = now.getUTCHours() - 12;

/** A time zone in which it is about noon, so that the date cannot change during a test. */
export const NOON_ZONE = `Etc/GMT${hoursBehindUtc < 0 ? "" : "+"}${hoursBehindUtc}`;

/** A weekday, as in a calendar's `weekly` table, that is neither today nor tomorrow. */
export const ANOTHER_WEEKDAY = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"][(now.getUTCDay() + 3) % 7];

/** Returns a time of yesterday in {@link NOON_ZONE}, in Unix milliseconds. */
export function yesterday(hour: number, minute = 0): number {
  return new Date(now).setUTCHours(hour - 24 + hoursBehindUtc, minute, 0, 0);
}

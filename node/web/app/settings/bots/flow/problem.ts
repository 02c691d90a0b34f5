import type { FieldProblem } from "@/forms";

/** An error or a warning. Its pointer is relative to the step, or to the bot's settings for `START`. */
export interface Problem extends FieldProblem {
  step: string;
  isWarning?: boolean;
}

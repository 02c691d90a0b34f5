/** The editor and the summary of conditions, for routing rules, SLAs, automation and views. Import it lazily. */
export { ConditionBuilder } from "./ConditionBuilder";
export { ConditionSummary, useConditionDescriber, useConditionText } from "./ConditionSummary";
export { type Condition, type Conditions, conditionErrors, isComplete, isEmpty, type Usage } from "./model";

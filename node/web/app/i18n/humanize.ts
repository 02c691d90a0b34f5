/** Turns an identifier such as `order_id` into a label such as "Order ID". */
export function humanize(key: string): string {
  return key
    .replace(/[_.-]+/g, " ")
    .trim()
    .replace(/\b(id|url|ip|vip|sms|sla|ai|api|crm|faq)\b|^./gu, (text) => text.toUpperCase());
}

import { Tag } from "@/ui";
import { tagsOf } from "./fields";
import styles from "./Profile.module.css";
import type { Contact } from "./queries";

export function ContactTags({ contact }: { contact: Contact }) {
  const tags = tagsOf(contact);
  if (tags.length === 0) return null;
  return (
    <div className={styles.tags}>
      {tags.map((tag) => (
        <Tag key={tag}>{tag}</Tag>
      ))}
    </div>
  );
}

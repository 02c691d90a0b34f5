import { Hourglass, ListFilter, MessageSquareDot } from "lucide-react";
import { useEffect, useState } from "react";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage, preloadOnInput } from "@/navigation/lazyPage";
import { Button, DialogTrigger, Popover } from "@/ui";
import { ConditionsDialog } from "./conditions";
import styles from "./Filters.module.css";
import type { Overrides } from "./filter";

const FilterSteps = lazyPage(() => import("./FilterSteps"), "FilterSteps");

interface FilterMenuProps {
  filter: Overrides;
  /** The view's own advanced conditions, which the user's start from and replace. */
  viewConditions?: string;
  onChange: (change: Overrides) => void;
}

/** Adds a condition in two steps: the property, and then its value. */
export function FilterMenu({ filter, viewConditions, onChange }: FilterMenuProps) {
  const [isOpen, setOpen] = useState(false);
  const [isAdvanced, setAdvanced] = useState(false);
  useEffect(() => preloadOnInput(FilterSteps), []);
  useCommands([
    {
      id: "inbox.filter",
      label: t("inbox.command.filter"),
      keywords: t("inbox.keywords.filter"),
      group: t("inbox.title"),
      icon: ListFilter,
      shortcut: "f",
      run: () => setOpen(true),
    },
    {
      id: "inbox.unread",
      label: t("inbox.command.unread"),
      group: t("inbox.title"),
      icon: MessageSquareDot,
      shortcut: "shift+u",
      run: () => onChange({ unread: filter.unread ? "" : "true" }),
    },
    {
      id: "inbox.needsReply",
      label: t("inbox.command.needsReply"),
      keywords: t("inbox.keywords.needsReply"),
      group: t("inbox.title"),
      icon: Hourglass,
      searchOnly: true,
      run: () => onChange({ needs_reply: "true" }),
    },
  ]);
  return (
    <>
      <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
        <Button variant="ghost" size="sm" icon={ListFilter}>
          {t("inbox.filter.title")}
        </Button>
        <Popover label={t("inbox.filter.title")} className={styles.menu}>
          <Isolated onError={() => setOpen(false)}>
            <FilterSteps
              filter={filter}
              onAdvanced={() => {
                setOpen(false);
                setAdvanced(true);
              }}
              onChange={(change) => {
                setOpen(false);
                onChange(change);
              }}
            />
          </Isolated>
        </Popover>
      </DialogTrigger>
      {isAdvanced && (
        <ConditionsDialog
          json={filter.conditions ?? viewConditions}
          onApply={(conditions) => onChange({ conditions })}
          onClose={() => setAdvanced(false)}
        />
      )}
    </>
  );
}

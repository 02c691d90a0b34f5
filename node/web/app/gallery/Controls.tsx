import { AlarmClock, Bold, Check, ChevronDown, Ellipsis, Lock, Trash2 } from "lucide-react";
import { useState } from "react";
import {
  Button,
  Card,
  Checkbox,
  ConfirmDialog,
  CopyButton,
  Dialog,
  DialogTrigger,
  IconButton,
  LinkButton,
  Menu,
  MenuItem,
  MenuSeparator,
  MenuTrigger,
  Picker,
  Popover,
  PRIORITIES,
  PriorityIcon,
  priorityLabel,
  Radio,
  RadioGroup,
  SearchField,
  Select,
  Sheet,
  Switch,
  Tag,
  TextField,
  ToggleIconButton,
  toast,
} from "@/ui";
import styles from "./GalleryPage.module.css";

export function Buttons() {
  return (
    <Card title="Buttons" description="One primary action per screen. Put rare actions in a menu.">
      <div className={styles.row}>
        <Button variant="primary" icon={Check}>
          Resolve
        </Button>
        <Button>Transfer</Button>
        <Button variant="note" icon={Lock}>
          Add note
        </Button>
        <Button variant="danger">Erase</Button>
        <LinkButton variant="ghost" href="/">
          Inbox
        </LinkButton>
        <Button isPending>Saving</Button>
        <Button isDisabled>Disabled</Button>
        <Button size="sm">Small</Button>
        <IconButton icon={Ellipsis} label="More" />
        <ToggleIconButton icon={Bold} label="Bold" shortcut="mod+b" defaultSelected />
        <CopyButton text="#1042" />
      </div>
    </Card>
  );
}

export function Fields() {
  const [priority, setPriority] = useState(5);
  return (
    <Card title="Fields">
      <TextField label="Subject" placeholder="What is this about?" description="The customer sees this." />
      <TextField label="Email" defaultValue="nora@" errorMessage="Enter a complete address." />
      <TextField label="Notes" multiline rows={2} />
      <SearchField aria-label="Search" placeholder="Search contacts" />
      <Select
        label="Priority"
        value={priority}
        onChange={setPriority}
        items={PRIORITIES.map((id) => ({ id, label: priorityLabel(id), leading: <PriorityIcon priority={id} /> }))}
      />
      <div className={styles.row}>
        <Checkbox defaultSelected>All</Checkbox>
        <Checkbox isIndeterminate>Some</Checkbox>
        <Checkbox>None</Checkbox>
      </div>
      <Switch defaultSelected description="Plays when a chat is offered to you.">
        Sound
      </Switch>
      <RadioGroup label="Visible to" defaultValue="me" orientation="horizontal">
        <Radio value="me">Only me</Radio>
        <Radio value="all">Everyone</Radio>
      </RadioGroup>
    </Card>
  );
}

export function Overlays() {
  const [tags, setTags] = useState(["refund"]);
  const [isConfirming, setConfirming] = useState(false);
  const toggle = (tag: string) => setTags(tags.includes(tag) ? tags.filter((each) => each !== tag) : [...tags, tag]);
  const items = [...new Set(["refund", "shipping", "wholesale", ...tags])].map((id) => ({ id, label: id }));
  return (
    <Card title="Overlays" description="Offer Undo where possible. Otherwise confirm, and name the consequence.">
      <div className={styles.row}>
        <MenuTrigger>
          <Button iconEnd={ChevronDown}>Menu</Button>
          <Menu>
            <MenuItem
              icon={AlarmClock}
              shortcut="s"
              onAction={() => toast.success("Snoozed until tomorrow", { undo: () => toast("Reopened") })}
            >
              Snooze
            </MenuItem>
            <MenuSeparator />
            <MenuItem icon={Trash2} isDanger onAction={() => setConfirming(true)}>
              Erase contact
            </MenuItem>
          </Menu>
        </MenuTrigger>
        <DialogTrigger>
          <Button>Popover</Button>
          <Popover label="Routing" padded>
            Mia speaks German and had capacity.
          </Popover>
        </DialogTrigger>
        <DialogTrigger>
          <Button>Dialog</Button>
          <Dialog
            title="Save view"
            footer={
              <Button slot="close" variant="primary">
                Save
              </Button>
            }
          >
            <TextField label="Name" autoFocus />
          </Dialog>
        </DialogTrigger>
        <DialogTrigger>
          <Button>Sheet</Button>
          <Sheet title="Details" />
        </DialogTrigger>
        <Picker label="Tags" multiple items={items} selected={tags} onSelect={toggle} onCreate={toggle}>
          <Button>Picker</Button>
        </Picker>
        {tags.map((tag) => (
          <Tag key={tag} onRemove={() => toggle(tag)}>
            {tag}
          </Tag>
        ))}
      </div>
      <ConfirmDialog
        title="Erase Nora Lind?"
        confirmLabel="Erase"
        isDanger
        isOpen={isConfirming}
        onOpenChange={setConfirming}
        onConfirm={() => toast("Erased")}
      >
        Her 4 conversations will be deleted permanently.
      </ConfirmDialog>
    </Card>
  );
}

import { useState } from "react";
import { Button, TextField } from "@/ui";

interface TestFieldProps {
  label: string;
  placeholder?: string;
  /** The label of the button. */
  action: string;
  onSubmit: (text: string) => void;
}

/** A field for a sample message. Enter tests the message, and does not submit a surrounding form. */
export function TestField({ action, onSubmit, ...props }: TestFieldProps) {
  const [text, setText] = useState("");
  const submit = () => onSubmit(text.trim());
  return (
    <TextField
      {...props}
      maxLength={1000}
      value={text}
      onChange={setText}
      onKeyDown={(event) => {
        if (event.key !== "Enter" || event.nativeEvent.isComposing) return event.continuePropagation();
        event.preventDefault();
        submit();
      }}
      action={
        <Button size="sm" variant="ghost" isDisabled={!text.trim()} onPress={submit}>
          {action}
        </Button>
      }
    />
  );
}

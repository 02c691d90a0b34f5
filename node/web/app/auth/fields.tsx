import { Eye, EyeOff } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { IconButton, TextField, type TextFieldProps } from "@/ui";

export function RequiredField(props: TextFieldProps) {
  return <TextField size="lg" isRequired spellCheck="false" autoCorrect="off" {...props} />;
}

export function EmailField(props: TextFieldProps) {
  // `type="email"` rejects some addresses that mail servers accept.
  return <RequiredField label={t("common.email")} name="email" inputMode="email" autoComplete="username" {...props} />;
}

export function CodeField() {
  return (
    <RequiredField label={t("auth.code")} name="code" inputMode="numeric" autoComplete="one-time-code" autoFocus />
  );
}

export function PasswordField(props: TextFieldProps) {
  const [isShown, setShown] = useState(false);
  return (
    <RequiredField
      label={t("auth.password")}
      name="password"
      type={isShown ? "text" : "password"}
      autoComplete="current-password"
      action={
        <IconButton
          size="sm"
          icon={isShown ? EyeOff : Eye}
          label={t(isShown ? "auth.hide" : "auth.show")}
          onPress={() => setShown(!isShown)}
        />
      }
      {...props}
    />
  );
}

export function NewPasswordField(props: TextFieldProps) {
  return <PasswordField autoComplete="new-password" minLength={10} description={t("auth.passwordHint")} {...props} />;
}

// An offer is answered within seconds, by somebody who may be looking at another window: a sound, and a notification of the system.

const KEPT = "kaiwa:alerts";

export class Alerts {
  constructor(button, say) {
    Object.assign(this, { button, say });
    this.isOn = localStorage.getItem(KEPT) !== "off";
    button.onclick = () => this.turn();
    // Browsers let a page sound only once somebody has done something on it.
    for (const event of ["pointerdown", "keydown"]) addEventListener(event, () => (this.sound ??= new AudioContext()).resume());
    this.show();
  }

  async turn() {
    this.isOn = !this.isOn;
    localStorage.setItem(KEPT, this.isOn ? "on" : "off");
    await this.askLeave();
    if (this.isOn) this.ring();
    this.show();
  }

  /** For notifications; a browser asks only after a click. */
  async askLeave() {
    if (this.isOn && globalThis.Notification?.permission === "default") await Notification.requestPermission();
  }

  show() {
    this.button.textContent = this.isOn ? this.say.alerts_on : this.say.alerts_off;
    this.button.setAttribute("aria-pressed", this.isOn);
  }

  ring() {
    const { sound } = this;
    if (sound?.state !== "running") return;
    for (const [at, pitch] of [[0, 660], [0.16, 880]]) {
      const [tone, volume] = [sound.createOscillator(), sound.createGain()];
      const begin = sound.currentTime + at;
      tone.frequency.value = pitch;
      volume.gain.setValueAtTime(0.12, begin);
      volume.gain.exponentialRampToValueAtTime(0.001, begin + 0.3);
      tone.connect(volume).connect(sound.destination);
      tone.start(begin);
      tone.stop(begin + 0.3);
    }
  }

  /** Something waits for an answer. `tag`: the same thing is told once. */
  tell(title, body, tag) {
    if (!this.isOn) return;
    this.ring();
    if (document.hasFocus() || globalThis.Notification?.permission !== "granted") return;
    const note = new Notification(title, { body, tag });
    note.onclick = () => {
      window.focus();
      note.close();
    };
  }
}

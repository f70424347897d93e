// Forms, and the modal dialog in which every change is made.
import { explain } from './api.js';
import { h, patch } from './dom.js';
import { toast } from './parts.js';
import { reload } from './router.js';
import { t } from './texts.js';

// A field is { name, label, value, help, type, options: [value or [value, title]], when(values) }, and further attributes of its control.
export function field({ name, label, help, type = 'text', options, when, value = '', ...attributes }) {
  const common = { name, spellcheck: 'false', autocapitalize: 'none', autocomplete: 'off', ...attributes };
  const remark = help && h('span.quiet', null, help);
  if (type === 'checkbox') return h('label.check', { key: name }, h('input', { ...common, type, checked: Boolean(value) }), h('span', null, label), remark);
  const items = options?.map((option) => [option].flat()).map(([one, title = one]) => h('option', { value: one }, title));
  const control = options ? h('select', { ...common, value: value || [options[0]].flat()[0] }, items)
    : type === 'textarea' ? h('textarea', { rows: 4, ...common, value }) : h('input', { ...common, type, value });
  return h('label.field', { key: name }, h('span', null, label), control, remark);
}

// A text area keeps its spaces, because it may be the body of a message. An empty control gives no value.
export function valuesOf(form) {
  const valueOf = ({ type, value, checked }) => (type === 'checkbox' ? checked : type === 'textarea' ? value : value.trim());
  return Object.fromEntries([...form.elements].filter(({ name }) => name).map((control) => [control.name, valueOf(control)]).filter(([, value]) => value !== ''));
}

// Only what the visitor has changed is sent, so that a change by somebody else to another setting stays.
export const changedOf = (values, fields) => Object.fromEntries(Object.entries(values)
  .filter(([name, value]) => String(value) !== String(fields.find((one) => one.name === name).value)));

const hidden = new Set(); // forms that wait for a new login

function open() {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  dialog.setAttribute('aria-labelledby', 'dialog-title');
  dialog.addEventListener('close', () => dialog.open || hidden.has(dialog) || dialog.remove());
  return dialog;
}

function close(dialog) {
  hidden.delete(dialog);
  dialog.close();
  dialog.remove();
}

// A dialog that shows a secret stays. A user who rotates its own secret is logged out by that, and still needs the new one.
export function closeForms() {
  for (const dialog of document.querySelectorAll('dialog:has(form)')) close(dialog);
}

export function hideForms() {
  for (const dialog of document.querySelectorAll('dialog:has(form)')) {
    hidden.add(dialog);
    dialog.close();
  }
}

export function showForms() {
  for (const dialog of hidden) dialog.showModal();
  hidden.clear();
}

// Asks for `fields`, and calls run(values), which gives the sentence that reports its success. An error keeps the dialog open.
// `confirm` is the name that must be typed for a destructive action. With preview(values), which gives content, the action is
// offered only after the preview of exactly these values. warn(values) is a preview that may give nothing. The action then runs at
// once, and without `confirm`.
export function ask({ title, intro, fields = [], confirm, warn, preview = warn, startsWithPreview, action, run }) {
  const dialog = open();
  let values = Object.fromEntries(fields.map(({ name, value, options }) => [name, value ?? [options?.[0]].flat()[0]]));
  let typed = '', previewed = null, error = null, isBusy = false;
  const needsPreview = () => Boolean(preview) && previewed?.of !== JSON.stringify(values);

  function read() {
    ({ typed = '', ...values } = valuesOf(dialog.firstChild));
  }

  async function submit(event) {
    event?.preventDefault();
    read();
    const isPreview = needsPreview();
    if (isBusy || (!isPreview && confirm !== undefined && typed !== confirm)) return;
    [isBusy, error] = [true, null];
    draw();
    try {
      const asked = values, content = isPreview && await preview(asked);
      if (content) {
        previewed = { of: JSON.stringify(asked), content };
      } else if (!isPreview || (warn && dialog.open)) {
        const done = await run(confirm === undefined || isPreview ? asked : { ...asked, confirm: typed });
        close(dialog);
        if (done) toast(done);
        reload();
      }
    } catch (failure) {
      error = failure;
      if (!dialog.isConnected) toast(explain(error), true);
    }
    isBusy = false;
    draw();
    if (isPreview) dialog.querySelector('[name=typed]')?.focus();
  }

  function draw() {
    const isFinal = !needsPreview(), mustType = isFinal && confirm !== undefined;
    // The second reading takes in the fields that the first has made appear or disappear.
    const oninput = () => [read, draw, read, draw].forEach((step) => step());
    patch(dialog, h('form', { onsubmit: submit, oninput, 'aria-busy': String(isBusy) },
      h('h2#dialog-title', null, title),
      intro && h('p', null, intro),
      fields.filter(({ when }) => !when || when(values)).map(field),
      startsWithPreview && !isFinal && isBusy && h('p#counting.quiet', { role: 'status' }, t('Counting the messages…')),
      preview && isFinal && h('div#preview', null, previewed.content),
      mustType && field({ name: 'typed', label: t('Type {name} to confirm', { name: confirm }) }),
      error && h('p.notice', { key: 'error', role: 'alert' }, explain(error)),
      h('div.actions', { key: 'actions' },
        h('button', { type: 'button', onclick: () => dialog.close() }, t('Cancel')),
        h('button.primary', { class: mustType && 'danger', 'aria-disabled': (isBusy || (mustType && typed !== confirm)) && 'true' }, isFinal || warn ? action : t('Preview')))));
  }

  draw();
  dialog.showModal();
  if (startsWithPreview) submit();
}

// Shows content that exists only while the dialog is open.
export function tell(title, ...content) {
  const dialog = open();
  patch(dialog, h('div', null, h('h2#dialog-title', null, title), content,
    h('div.actions', null, h('button.primary', { type: 'button', onclick: () => dialog.close() }, t('Done')))));
  dialog.showModal();
}

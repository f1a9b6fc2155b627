// Applies the light or dark theme. This is a classic script, so that it runs before the first paint.
//
// The theme follows the operating system until the user selects a theme, which dispatches a `selecttheme` event.

(() => {
  const STORAGE_KEY = 'martlet.theme';
  const system = matchMedia('(prefers-color-scheme: dark)');
  let selected = null;

  /** Browsers throw if the user has disabled storage. The selected theme then lasts until the page is reloaded. */
  function withStorage(action) {
    try {
      action(localStorage);
    } catch (error) {
      console.info('The theme is not stored.', error);
    }
  }

  function apply() {
    document.documentElement.dataset.theme = selected ?? (system.matches ? 'dark' : 'light');
    dispatchEvent(new Event('themechange'));
  }

  addEventListener('selecttheme', (event) => {
    selected = event.detail;
    withStorage((storage) => storage.setItem(STORAGE_KEY, selected));
    apply();
  });
  system.addEventListener('change', apply);
  withStorage((storage) => {
    selected = storage.getItem(STORAGE_KEY);
  });
  apply();
})();

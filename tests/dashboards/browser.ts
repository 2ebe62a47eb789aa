// Opens the dashboards in Chromium, and reads what they show.

import { existsSync } from "node:fs";
import { chromium, type Page } from "playwright-core";
import { run } from "./processes";
import { CHART_FILES, origin } from "./prometheus";
import type { Colour, Tile } from "./states";

const build = new URL(".", import.meta.url).pathname;
// Without this style, Chromium does not render a table below the window, so it has no text and is blank in screenshots.
const HTML = `<!doctype html><meta charset="utf-8"><link rel="stylesheet" href="/public/page.css">
  <style>[role=grid] { content-visibility: visible !important }</style>
  <script>grafanaBootData = { settings: {}, user: {} }</script>
  <body><div id="root"></div><script type="module" src="/public/page.js"></script>`;

const ICONS = `${build}/node_modules/@grafana/ui/dist/public/img/icons`;
const FILES: [RegExp, string][] = [
  [/^\/d\/redleader-(\w+\.json)$/, `${CHART_FILES}/dashboards/$1`],
  [/^\/public\/([\w-]+\.(js|css))$/, `${build}/$1`],
  [/^\/public\/(inter-.*)/, `${build}/node_modules/@fontsource/inter/files/$1`],
  // The package lacks this icon of the time picker.
  [/^.*\/angle-double-left.svg$/, `${ICONS}/unicons/angle-left.svg`],
  [/^.*\/public\/build\/img\/icons\/(.*)/, `${ICONS}/$1`],
];

/** Returns the name of the hue of a CSS colour, or of the first colour of a gradient. */
export function colour(css: string): Colour {
  const hex = /^#(..)(..)(..)/
    .exec(css)
    ?.slice(1)
    .map((part) => parseInt(part, 16));
  const [r, g, b] = hex ?? /rgba?\((\d+), ?(\d+), ?(\d+)/.exec(css)!.slice(1).map(Number);
  if (Math.max(r, g, b) - Math.min(r, g, b) < 24) return "grey";
  const hue = ((Math.atan2(Math.sqrt(3) * (g - b), 2 * r - g - b) * 180) / Math.PI + 360) % 360;
  return hue < 15
    ? "red"
    : hue < 70
      ? "orange"
      : hue < 170
        ? "green"
        : hue < 250
          ? "blue"
          : hue < 320
            ? "purple"
            : "red";
}

export class Dashboard {
  /** The errors in the browser's console. */
  private readonly errors: string[] = [];

  constructor(readonly page: Page) {
    page.on("pageerror", (error) => this.errors.push(error.message));
    page.on("console", (message) => message.type() === "error" && this.errors.push(message.text()));
  }

  async loaded() {
    await this.page.waitForFunction(() => window.dashboard?.isLoaded());
    await this.page.waitForLoadState("networkidle");
    // React and uPlot each draw in a later frame.
    await this.page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
  }

  async open(name: string, parameters: string) {
    this.errors.length = 0;
    await this.page.goto(`${origin}/d/redleader-${name}?${parameters}`);
    await this.loaded();
  }

  async refresh() {
    const queried = this.page.waitForRequest(/\/api\/v1\/query/);
    await this.page.getByTestId("data-testid RefreshPicker run button").click();
    await queried;
    await this.loaded();
  }

  async expandRows() {
    await this.page.evaluate(() => window.dashboard.expandRows());
    await this.page.waitForFunction(() => window.dashboard.read().hiddenPanels === 0);
    await this.loaded();
  }

  /** Clicks a link to Overview. */
  async follow(link: ReturnType<Page["locator"]>) {
    await link.click();
    await this.page.waitForURL(/redleader-overview/);
    await this.loaded();
  }

  async read() {
    const shown = await this.page.evaluate(() => window.dashboard.read());
    return { ...shown, errors: [...shown.errors, ...this.errors] };
  }

  /** Returns the text of each value of a stat panel, and the colour of its background or else of its number. */
  async tiles(title: string): Promise<Tile[]> {
    const tiles = this.page.getByTestId(`data-testid Panel header ${title}`).getByTestId("stat");
    const drawn = await tiles.evaluateAll((all: HTMLElement[]) =>
      all.map((tile) => {
        const { background } = (tile.firstElementChild as HTMLElement).style;
        const number = [...tile.querySelectorAll("span")].at(-1) ?? tile;
        return [tile.innerText, background.includes("rgb") ? background : getComputedStyle(number).color];
      }),
    );
    return drawn.map(([text, css]): Tile => [text.replace(/\s+/g, " "), colour(css)]).sort();
  }

  /** Returns the rows of the only table, with their cells by heading. */
  async table() {
    const headings = await this.page.getByRole("columnheader").allInnerTexts();
    const rows = await this.page.locator("[role=row]:has([role=gridcell])").evaluateAll((rows) =>
      rows.map((row) =>
        [...row.querySelectorAll<HTMLElement>("[role=gridcell]")].map((cell) => {
          const range = document.createRange();
          range.selectNodeContents(document.createTreeWalker(cell, NodeFilter.SHOW_TEXT).nextNode() ?? cell);
          const [text, box] = [range.getBoundingClientRect(), cell.getBoundingClientRect()];
          const right = Math.min(box.right, row.parentElement!.getBoundingClientRect().right);
          const { color, backgroundColor } = getComputedStyle(cell);
          return {
            text: cell.innerText,
            color,
            backgroundColor,
            isCut: text.left < box.left || text.right > right || text.bottom > box.bottom,
          };
        }),
      ),
    );
    return rows.map((cells) => Object.fromEntries(cells.map((cell, index) => [headings[index].trim(), cell])));
  }

  async screenshot(path: string, height?: number) {
    await this.page.mouse.move(0, 0);
    const main = this.page.locator("main");
    if (height === undefined) await main.screenshot({ path });
    else await this.page.screenshot({ path, clip: { ...(await main.boundingBox())!, height } });
  }
}

export async function startBrowser() {
  const executablePath = (await run("sh", "-c", "command -v chromium")).trim();
  const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-lcd-text"] });
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 }, timezoneId: "UTC", locale: "en-GB" });
  page.setDefaultTimeout(120_000);
  // The page has the origin of Prometheus, so it can query it directly.
  await page.route(
    ({ pathname }) => !pathname.startsWith("/api/"),
    (route) => {
      const { pathname } = new URL(route.request().url());
      const path = FILES.flatMap(([pattern, file]) =>
        pattern.test(pathname) ? pathname.replace(pattern, file) : [],
      )[0];
      if (path && existsSync(path)) return route.fulfill({ path });
      return route.request().isNavigationRequest()
        ? route.fulfill({ contentType: "text/html", body: HTML })
        : route.fulfill({ status: 204 });
    },
  );
  return { browser, dashboard: new Dashboard(page) };
}

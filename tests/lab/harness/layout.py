# SPDX-License-Identifier: Apache-2.0
"""Measures the dashboard's rendered text in Chromium."""

from __future__ import annotations

from browser import Tab

WIDTHS = (390, 480, 640, 740, 800, 1024, 1100, 1300, 1600)

# Elements that reach beyond the window, or that a card cuts off. A chart's line for the cursor ends with an ellipsis.
OVERFLOWING = """[...document.querySelectorAll("body *:not(.moment *)")].filter((one) => {
    const box = one.getBoundingClientRect(), card = one.parentElement.closest(".card, dialog")?.getBoundingClientRect();
    return box.width > 1 && (box.left < -0.5 || box.right > (card?.right ?? innerWidth) + 0.5);
}).map((one) => `overflows: ${one.outerHTML.slice(0, 80)}`).slice(0, 3)
  .concat(document.documentElement.scrollWidth > innerWidth ? ["the page scrolls sideways"] : [])"""

# Words on more than one line. Only one that is wider than its card, or has more than 48 characters, may break, and not
# between two letters. More than 40 letters in a row are no word, but a hash.
BROKEN_WORDS = """(() => {
    const MARGINS = 80, texts = new Map(), faults = [];
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    for (let node, last; node = walker.nextNode(); ) {
        const owner = node.parentElement.closest(":not(fleet-text, fleet-word)");
        if (!texts.has(owner)) texts.set(owner, []);
        if (owner !== last) texts.get(owner).push({letter: " "});
        texts.get(last = owner).push(...node.data.split("").map((letter, at) => ({letter, node, at})));
    }
    const boxes = (first, last) => {
        const range = new Range();
        range.setStart(first.node, first.at);
        range.setEnd(last.node, last.at + 1);
        return [...range.getClientRects()].filter(({width}) => width > 0);
    };
    const isBroken = (found) => found.some(({top, height}) => Math.abs(top - found[0].top) > height / 2);
    for (const [owner, letters] of texts) {
        const text = letters.map(({letter}) => letter).join("");
        const room = owner.closest(".card, dialog, .screen, body").clientWidth - MARGINS;
        const boxesOf = (match) => boxes(letters[match.index], letters[match.index + match[0].length - 1]);
        for (const match of text.matchAll(/[\\p{L}\\p{N}]+/gu))
            if (match[0].length <= 40 && isBroken(boxesOf(match))) faults.push(`broken between letters: ${match[0]}`);
        for (const match of text.matchAll(/\\S+/g)) {
            const found = match[0].length <= 48 ? boxesOf(match) : [];
            if (isBroken(found) && found.reduce((sum, {width}) => sum + width, 0) <= room) faults.push(`broken: ${match[0]}`);
        }
    }
    return [...new Set(faults)].slice(0, 5);
})()"""


def layout_faults(tab: Tab, what: str) -> list[str]:
    faults = []
    for width in WIDTHS:
        tab.resize(width, 844)
        tab.wait_frame()
        faults += [f"{what}, {width} px: {fault}" for fault in tab.evaluate(OVERFLOWING) + tab.evaluate(BROKEN_WORDS)]
    return faults

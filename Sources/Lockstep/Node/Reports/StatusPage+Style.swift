extension StatusPage {
    /// The page's style sheet. Each state has a word and a shape as well as a color.
    static let style = #"""
        :root {
          color-scheme: light dark;
          --page: #f5f6f8; --panel: #fff; --line: #dde1e7; --text: #1b222c; --muted: #566170;
          --accent: #2459b8; --good: #17703f; --warning: #8a5300; --failure: #b3261e;
        }
        @media (prefers-color-scheme: dark) {
          :root {
            --page: #11151b; --panel: #1a2029; --line: #303946; --text: #e6eaf0; --muted: #9faab9;
            --accent: #8ab4ff; --good: #6bd097; --warning: #f0bb5c; --failure: #ff958c;
          }
        }
        * { box-sizing: border-box; margin: 0; padding: 0; min-width: 0 }
        body {
          max-width: 76rem; margin: auto; padding: 1.25rem clamp(.75rem, 3vw, 2rem);
          background: var(--page); color: var(--text); overflow-wrap: anywhere;
          font: .875rem/1.5 system-ui, sans-serif; font-variant-numeric: tabular-nums;
        }
        h1 { font-size: 1.25rem }
        h2, h3 { font-size: 1rem }
        h1, h2, h3, th { font-weight: 600 }
        ul { list-style: none }
        a { color: var(--accent); display: inline-block; padding: .25rem 1rem .25rem 0 }
        button, input {
          min-height: 2.25rem; padding: 0 .875rem; border: 1px solid var(--muted); border-radius: .5rem;
          background: var(--panel); color: inherit; font: inherit;
        }
        input { width: 11rem; margin-left: .25rem }
        button, summary { cursor: pointer; flex: none }
        button[aria-disabled=true] { color: var(--muted); border-color: var(--line); cursor: default }
        :focus-visible { outline: 2px solid var(--accent); outline-offset: 2px }
        header, .bar { display: flex; justify-content: space-between; align-items: center; gap: 1rem }
        section, footer { margin-top: 1.5rem }
        #pages { flex: none }
        .note, dt, thead th { color: var(--muted); font-size: .8125rem; font-weight: 400 }
        .spoken { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%) }

        .good { --tone: var(--good); --sign: "●" }
        .warning { --tone: var(--warning); --sign: "▲" }
        .failure { --tone: var(--failure); --sign: "■" }
        .state, #verdict { color: var(--tone, var(--muted)) }
        .state::before, #verdict::before { content: var(--sign, "○") / ""; margin-right: .4em }
        .stale { filter: grayscale(1) }

        #health, .panel, .cards > * { background: var(--panel); border: 1px solid var(--line); border-radius: .625rem }
        #health { margin-top: 1rem; padding: 1rem 1.25rem; border-color: var(--tone, var(--line)) }
        #verdict { font-size: 1.5rem }
        #health li, #more { margin-top: .625rem; padding-top: .625rem; border-top: 1px solid var(--line) }
        .cards, .panel { margin: .5rem 0 }
        .cards { display: grid; gap: .75rem; grid-template-columns: repeat(auto-fit, minmax(min(15rem, 100%), 1fr)) }
        .cards > *, .panel > p { padding: .75rem 1rem }
        .cards > .warning, .cards > .failure { border-color: var(--tone) }
        .cards .state { flex: none }
        #totals { grid-template-columns: repeat(auto-fit, minmax(9.5rem, 1fr)) }
        .figure { font-size: 1.375rem }
        .columns { display: grid; gap: 0 .75rem; grid-template-columns: repeat(auto-fit, minmax(min(30rem, 100%), 1fr)) }
        meter { width: 3.5rem; margin-right: .5rem }

        table { width: 100%; border-collapse: collapse; table-layout: fixed }
        th, td { padding: .5rem 0 .5rem 1rem; text-align: left; vertical-align: baseline }
        tr > :last-child { padding-right: 1rem }
        tbody tr { border-top: 1px solid var(--line) }
        #groups thead th:nth-child(-n+2) { width: 19% }
        #views thead th:nth-child(1) { width: 14% }
        #views thead th:nth-child(2) { width: 42% }
        @media (max-width: 52rem) {
          thead { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%) }
          tbody tr { display: grid; grid-template-columns: 1fr 1fr; padding: .5rem 0 }
          tbody tr:first-child { border: 0 }
          tbody th { grid-column: 1 / -1 }
          #views tbody th { grid-column: auto }
          th, td { padding-block: .125rem }
          td::before, #views tbody th::before {
            content: attr(data-label) / ""; display: block; color: var(--muted); font-size: .75rem; font-weight: 400;
          }
        }
        """#
}

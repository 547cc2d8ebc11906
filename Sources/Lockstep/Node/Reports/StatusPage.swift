/// The live page of the monitoring port. `scripts/check-page` tests it in a browser.
enum StatusPage {
    /// The whole document, which loads nothing but `status.json`.
    static let html = #"""
        <!doctype html>
        <html lang="en">
        <head>
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Lockstep</title>
        <link rel="icon" href="data:,">
        <style>\#(style)</style>
        </head>
        <body>
        <header>
          <div><h1 id="cluster">Lockstep</h1><p id="source" class="note"></p></div>
          <button id="pause">Pause</button>
        </header>
        <main>
          <section id="health">
            <div role="status"><h2 id="verdict">Connecting</h2></div>
            <noscript>This page needs JavaScript. Its data is in <a href="status.json">status.json</a>.</noscript>
            <p id="summary"></p>
            <p id="tolerance"></p>
            <ul id="problems"></ul>
            <details id="more" hidden><summary id="more-count"></summary><ul id="more-problems"></ul></details>
          </section>
          <div id="data" hidden>
            <section><h2>Members</h2><ul id="members" class="cards"></ul></section>
            <section><h2>This node</h2><dl id="totals" class="cards"></dl></section>
            <section>
              <div class="bar"><h2>Groups</h2><label>Find <input id="filter" type="search"></label></div>
              <div id="groups" class="panel"></div>
              <div class="bar">
                <p id="range" class="note"></p>
                <div id="pages"><button id="previous">Previous</button> <button id="next">Next</button></div>
              </div>
              <p id="announcement" class="spoken" aria-live="polite"></p>
            </section>
            <div class="columns">
              <section><h2>Views</h2><div id="views" class="panel"></div></section>
              <section><h2>Closest to a limit</h2><div id="resources" class="panel"></div></section>
            </div>
            <section><h2>Locks</h2><div id="locks" class="panel"></div></section>
          </div>
        </main>
        <footer class="note">
          <p>Rates, latencies and slow members cover the last 10 seconds. Latency is sampled from this node's own calls.</p>
          <p><a href="status.json">status.json</a> <a href="metrics">metrics</a></p>
        </footer>
        <script type="module">\#(script)</script>
        </body>
        </html>
        """#
}

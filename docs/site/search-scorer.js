// Ranks search results. The weights are Sphinx's defaults. Decision records follow the pages for users.
var Scorer = {
  score: ([page, , , , score]) => (page.startsWith("docs/decisions/") ? score - 100 : score),
  objNameMatch: 11,
  objPartialMatch: 6,
  objPrio: {},
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};

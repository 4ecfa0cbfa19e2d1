// Package hooks has the private channels between Highlander's own packages: the types that two of
// them must share, and that should not become public API.
//
//   - A child to its singleton: [Job], [Holder], and errors such as [FinalError]. These children are
//     scheduled jobs, the names of crontabs, and commands.
//   - A child or a run to the supervisors above it: [CallChild] and [RunKey].
//   - A cluster to its singletons and the command: [Node] and [Lease]. What all clusters implement in the
//     same way, such as [Ending] and [HiddenID], is here too.
//   - Singletons and supervisors to the command, ui, metrics and notify: [Tree], [WithAlarm] and [OnAlarm].
//   - A node to the readers of a cluster report: [Hint].
//   - A node to its store: [Role] and [Stall], and in return [SingleRight].
//   - A simulation to packages gossip and store: [NewPort] and [CrowdSizer].
//
// The root package imports hooks, so hooks cannot name its types.
package hooks

// Package tests contains no code. Its folders check Highlander as a whole:
//
//   - simulations plays random programs and faults in virtual time.
//   - processes runs real nodes: under faults (lab), beside the last release (compat), and with little CPU time
//     (burst, slow).
//   - platforms runs the command in Kubernetes, Docker and systemd, and with programs in other languages.
//   - libraries uses Highlander together with lib/pq, the NATS server and suture.
//   - source reads the checkout: the manual, the builds for other systems, and the modules as they are published.
//   - tools has the programs and fakes that only these checks need.
//
// They have a module of their own, so that a program which imports Highlander downloads none of them, and
// inherits none of their requirements. The tests of a single package stay beside it, and the helpers that they
// share are in internal/test.
package tests

// Package story simulates the whole product in virtual time, through its public API
// and the package with which the command serves a crontab.
//
// A [Story] is a program that a user might write, the replicas that run it, and what happens to
// them: deploys, kills, outages and operator commands, one at a time, and then a quiet time. [Draw]
// makes one from a seed. [Play] runs it and returns a [Journal] of what the children did. [Check]
// applies the [Rules] to that journal, and sees nothing else of the product.
//
// Every story must be safe, and must settle once its faults have stopped. About a third of the drawn stories
// have one event, and must also have the exact waits, status and messages. So must a fixed story, unless it sets
// [Story.IsTangled]. A rule allows for an uncertainty only if the manual states it as a limit. Such a predicate's
// name begins with "may", and its comment names the page. Do not add one for a coincidence of two faults.
//
//	go test ./tests/simulations/story -run DrawnStories -seeds 20000   # seeds 1 to 20000; see also -first-seed
//	go test ./tests/simulations/story -run DrawnStories -seed 17 -v    # one story, with its whole journal
//	go test ./tests/simulations/story -run Drawn -sets -seeds 5000     # only the stories with a [Set]
//	go test ./tests/simulations/story -run DrawnEmbedded -embedded-seeds 500
//	go test ./tests/simulations/story -run DrawnCrowd -crowd-seeds 500
//	go test ./tests/simulations/story -run DrawnSickStories -sick-seeds 500
//	go test ./tests/simulations/story -run DrawnPatchNights -patch-seeds 500
//
// In the stories of [DrawSick] and [DrawSickEmbedded], the link of one host stays bad until the end.
// In those of [DrawPatchNight], all hosts are sound, and the server is away several times.
//
// The stories of [DrawCrowd] run on a server with a lowered [Cluster.CrowdSize], so that standbys rest.
//
// The stories of [DrawEmbedded] run real nodes of package gossip on package memnet, with netsplits and
// power failures. They have no keys, no frozen processes and no slow disks.
//
// A seed determines the story, but not the order of goroutines, the names of nodes or any jitter.
// So a failure prints what is needed to diagnose it, and its replay may need -count.
// HIGHLANDER_TEST_LOG=1 adds the log of the nodes.
//
// To add an event, implement [Action] and draw it in draw_events.go. To add a rule, write a type
// that embeds checker, and list it in [Rules] with its kind. The queries that several rules need are
// methods of evidence. The limits that rules take from the docs are in limits.go.
package story

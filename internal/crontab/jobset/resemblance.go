package jobset

import (
	"encoding/base64"
	"slices"
	"strings"
)

const (
	// partLen is the length of the digest of one part, in base64. With 12 bits, the parts of a crontab
	// rarely collide, while many passwords have each digest.
	partLen = 2

	// maxParts limits the room that the parts take in a job's state. Further parts are not compared.
	maxParts = 64
)

// words returns the texts by which lines are compared.
func (j Job) words() []string {
	return slices.Concat(strings.Fields(j.Command), j.Env, []string{j.Schedule + " " + j.Zone.String()})
}

// encodeParts returns the Parts of an origin: the sorted digests of the words, split at slashes.
func encodeParts(words []string) string {
	var digests []string
	for _, word := range words {
		for part := range strings.SplitAfterSeq(strings.Trim(word, `/"';`), "/") {
			key := keyOf(part)
			digests = append(digests, base64.RawStdEncoding.EncodeToString(key[:])[:partLen])
		}
	}
	digests = digests[:min(len(digests), maxParts)]
	slices.Sort(digests)
	return strings.Join(digests, "")
}

// encodeWords returns the Words of an origin.
func encodeWords(words []string) string {
	var bits [32]byte
	for _, word := range words {
		bit := keyOf(word)[0]
		bits[bit/8] |= 1 << (bit % 8)
	}
	return base64.RawStdEncoding.EncodeToString(bits[:])
}

// compare returns how many parts r and a job have in common, and how many only one of them has.
func (r removedJob) compare(job Job) (shared, different int) {
	before, after := r.origin.Parts, job.origin.Parts
	if before == "" {
		return r.sharedWords(job), 0
	}

	total := (len(before) + len(after)) / partLen
	for len(before) >= partLen && len(after) >= partLen {
		switch strings.Compare(before[:partLen], after[:partLen]) {
		case -1:
			before = before[partLen:]
		case 1:
			after = after[partLen:]
		default:
			before, after = before[partLen:], after[partLen:]
			shared++
		}
	}
	return shared, total - 2*shared
}

// sharedWords compares a job with what releases 0.3 and 0.4 have stored of r: the program in its id,
// and one of 256 bits for each word. A path with a new folder can match such a bit only by accident,
// which would overrule the order of the file. So paths count only if that order is unknown, as after 0.3.
func (r removedJob) sharedWords(job Job) (shared int) {
	program := func(id string) string { return strings.TrimRight(id, "0123456789abcdef") }
	if program(r.ID) == program(job.ID) {
		shared += 2 // more than an accidental match
	}

	bits, _ := base64.RawStdEncoding.DecodeString(r.origin.Words) // damaged bits match less
	for _, word := range job.words() {
		bit := int(keyOf(word)[0])
		counts := r.origin.Source.Line == 0 || !strings.Contains(word, "/")
		if counts && bit/8 < len(bits) && bits[bit/8]&(1<<(bit%8)) != 0 {
			shared++
		}
	}
	return shared
}

package engine

import (
	"encoding/base64"
	"slices"
	"strings"
)

const (
	// partLen is the length of the hash of one part of a crontab line (a word or a path element),
	// in base64 digits. With 12 bits, the parts of a crontab rarely collide, and yet a hash cannot
	// reveal a password, because very many passwords have the same hash.
	partLen = 2

	// maxParts limits the space that the hashes take in a job's state. If a crontab line has more
	// parts, the rest are not compared.
	maxParts = 64
)

// words returns the texts by which an edited crontab line is matched with a removed job: the words
// of the command, the variables, and the schedule with its zone.
func (j Job) words() []string {
	return slices.Concat(strings.Fields(j.Text), j.Env, []string{j.Schedule + " " + j.Zone.String()})
}

// encodeParts returns the value of Origin.Parts. It splits the words at slashes, and concatenates
// the sorted hashes of the parts.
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

// encodeWords returns the value of Origin.Words: a set of 256 bits in base64, in which the hash of
// each word sets one bit.
func encodeWords(words []string) string {
	var bits [32]byte
	for _, word := range words {
		bit := keyOf(word)[0]
		bits[bit/8] |= 1 << (bit % 8)
	}
	return base64.RawStdEncoding.EncodeToString(bits[:])
}

// compare returns how many parts (words and path elements) the crontab lines of r and job have in
// common, and how many occur in only one of the two lines.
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

// sharedWords scores the similarity of job to a job r that has no Origin.Parts, because they did not
// fit into its state, or release 0.3 or 0.4 has stored it. It compares the program's name in the
// ids, and Origin.Words.
//
// Words that contain a slash count only if r has no line number, which release 0.3 does not store.
// A path whose folder was edited has a new hash, so it can match a bit of Words only by accident.
// Such a match would outrank the order of the lines in the file, which predecessors uses to break
// ties, and which is better evidence.
func (r removedJob) sharedWords(job Job) (shared int) {
	program := func(id string) string { return strings.TrimRight(id, "0123456789abcdef") }
	if program(r.ID) == program(job.ID) {
		shared += 2 // the same program counts double, to outweigh one word that matches by a hash collision
	}

	bits, _ := base64.RawStdEncoding.DecodeString(r.origin.Words) // if Words is damaged, fewer words match
	for _, word := range job.words() {
		bit := int(keyOf(word)[0])
		counts := r.origin.Source.Line == 0 || !strings.Contains(word, "/")
		if counts && bit/8 < len(bits) && bits[bit/8]&(1<<(bit%8)) != 0 {
			shared++
		}
	}
	return shared
}

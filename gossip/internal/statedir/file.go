package statedir

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/connect/smallfile"
)

// format is the version of the files. Adding a field needs no new format; a change that an older
// release would misread does. Every release reads all earlier formats: testdata has a sample of each.
const format = 1

// maxFileSize limits the files that are read and written. No file grows with the number of ids: a
// record takes a few KiB, and the node's file a few hundred bytes for each other node.
const maxFileSize = 16 << 20

// envelope is a file: one line of JSON.
type envelope struct {
	Format  int
	CRC32   uint32 // of Content, as it is in the file; IEEE
	Content json.RawMessage
}

// content is what a file keeps. The names of its fields, and of those within them, are the format.
type content struct {
	Cluster string // the label

	// In the file of the node.
	Folder coordinator.FolderIDs  `json:",omitempty"`
	Node   *coordinator.NodeState `json:",omitempty"`

	// In the file of a record.
	Record *coordinator.Record `json:",omitempty"`
}

var errDamaged = errors.New("is damaged")

func encode(c content) ([]byte, error) {
	data, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	data, err = json.Marshal(envelope{Format: format, CRC32: crc32.ChecksumIEEE(data), Content: data})
	if len(data) >= maxFileSize { // the next start would refuse the folder
		return nil, fmt.Errorf("a file would have more than the %d bytes that are allowed", maxFileSize)
	}
	return append(data, '\n'), err
}

// decode returns the content of a file. Its error continues a sentence that begins with the file's name.
func decode(data []byte) (c content, err error) {
	var version struct{ Format int } // the rest may differ in another format
	if json.Unmarshal(data, &version) == nil && version.Format > format {
		return c, fmt.Errorf("has format %d, and this release reads up to %d; use a newer release, or another folder", version.Format, format)
	}

	var e envelope
	if json.Unmarshal(data, &e) != nil || e.Format < 1 || crc32.ChecksumIEEE(e.Content) != e.CRC32 || json.Unmarshal(e.Content, &c) != nil {
		return c, errDamaged
	}
	return c, nil
}

// peek returns the content of a file, which is zero if the file cannot be read.
func peek(path string) content {
	data, err := smallfile.ReadRaw(path, maxFileSize)
	if err != nil {
		return content{}
	}
	c, err := decode(data)
	if err != nil {
		return content{}
	}
	return c
}

// fileName returns the name of a record's file. It begins like the id, for the operator, and is
// unique also where the file system ignores case.
func fileName(id string) string {
	readable := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
			return r
		}
		return '_'
	}, id)
	hash := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%.60s-%x%s", readable, hash[:12], fileSuffix)
}

// replace replaces a file, which keeps its old content after an error or a crash. The new content is
// durable when its directory has been synced.
func replace(path string, c content) error {
	data, err := encode(c)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path+tempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // else Open removes it
	}
	return err
}

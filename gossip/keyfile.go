package gossip

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"highlander/internal/base/shellword"
	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/smallfile"
	"highlander/internal/sys/container"
)

// KeyEnv is the name of the environment variable from which [ParseURL] takes the encryption keys if
// the URL has no key-file parameter. The value has the same format as a [Config.KeyFile].
const KeyEnv = "HIGHLANDER_KEY"

// keysFromEnv returns the keys in KeyEnv, or nil if that is not set.
func keysFromEnv() ([][]byte, error) {
	text, isSet := os.LookupEnv(KeyEnv)
	if !isSet {
		return nil, nil
	}
	keys, err := parseKeys(clusterurl.Trim(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", KeyEnv, err)
	}
	return keys, nil
}

// readKeyFile returns the keys in a file, at least one. It refuses a file that all users can write.
func readKeyFile(path string) ([][]byte, error) {
	text, err := smallfile.Read(path, smallfile.MaxSecret)
	if detail := new(fs.PathError); errors.As(err, &detail) {
		err = detail.Err // the caller adds the path
	}
	if err != nil {
		return nil, err
	}
	if mode := keyFileMode(path); mode&0o002 != 0 {
		return nil, fmt.Errorf("its mode is %04o, all users can replace the keys; run: chmod 600 %s", mode, shellword.Operand(path))
	}
	return parseKeys(string(text))
}

// checkReaders returns an error if all users can read a key file.
func checkReaders(path string) error {
	if isPublic(path) {
		return fmt.Errorf("all users can read it, and so control the cluster; mount it read-only if this is a container, or give it to the nodes' user or group and run: chmod o-r %s", shellword.Operand(path))
	}
	return nil
}

// isPublic reports whether all users can reach and read a file.
func isPublic(path string) bool {
	path, _ = filepath.Abs(smallfile.Locate(smallfile.ExpandHome(path))) // a missing file has no mode
	path, _ = filepath.EvalSymlinks(path)
	if keyFileMode(path)&0o004 == 0 || container.MountsReadOnly(path) {
		return false
	}
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if keyFileMode(dir)&0o001 == 0 {
			return false
		}
	}
	return true
}

// keyFileMode returns the permissions of a file, or zero if they are unknown, as on Windows.
func keyFileMode(path string) fs.FileMode {
	info, err := smallfile.Stat(path)
	if err != nil || runtime.GOOS == "windows" {
		return 0
	}
	return info.Mode().Perm()
}

// isKeyItself reports whether a key was given in place of a path. Many paths are valid base64
// without padding, so that form does not count.
func isKeyItself(path string) bool {
	_, err := parseKey(strings.ReplaceAll(path, " ", "+")) // a URL turns '+' into a space
	return err == nil && (hexDigits.MatchString(path) || strings.HasSuffix(path, "="))
}

// parseKeys returns the keys in a text, which line breaks or commas separate. A '#' begins a
// comment.
func parseKeys(text string) (keys [][]byte, err error) {
	for i, line := range smallfile.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for field := range strings.SplitSeq(line, ",") {
			if field = clusterurl.Trim(field); field == "" {
				continue
			}
			key, err := parseKey(field)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", i+1, err)
			}
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("there is no key in it; one per line is needed, 16, 24 or 32 bytes in base64 or hex")
	}
	return keys, nil
}

var (
	hexDigits     = regexp.MustCompile(`^[0-9A-Fa-f]+$`)
	fromURLBase64 = strings.NewReplacer("-", "+", "_", "/")
)

// parseKey decodes hex, or base64 in either alphabet, padded or not. Hex digits are valid base64,
// too, but a random key in base64 practically never consists of them.
func parseKey(text string) (key []byte, err error) {
	switch digits := strings.TrimPrefix(text, "0x"); {
	case hexDigits.MatchString(digits):
		key, err = hex.DecodeString(digits)
	case len(text)%4 == 0:
		key, err = base64.StdEncoding.DecodeString(fromURLBase64.Replace(text))
	default: // Strict refuses most words, and most keys that were cut off
		key, err = base64.RawStdEncoding.Strict().DecodeString(fromURLBase64.Replace(text))
	}

	switch {
	case err != nil: // err would put a part of the key into the log
		return nil, errors.New("it is neither base64 nor hex")
	case len(key) != 16 && len(key) != 24 && len(key) != 32:
		return nil, fmt.Errorf("the key has %d bytes; 16, 24 and 32 are allowed", len(key))
	}
	return key, nil
}

package gossip

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/suite"
)

// sampleKey has '+', '/' and padding in base64.
var sampleKey = bytes.Repeat([]byte{0xfb, 0xff}, 16)

func formsOfKey(key []byte) []string {
	text := base64.StdEncoding.EncodeToString(key)
	return []string{
		text, base64.RawStdEncoding.EncodeToString(key), base64.URLEncoding.EncodeToString(key), base64.RawURLEncoding.EncodeToString(key),
		hex.EncodeToString(key), "0x" + strings.ToUpper(hex.EncodeToString(key)),
		"\ufeff" + text + "\r\n", "# today\r" + text + "\r", `"` + text + `"`, "\t'" + text + "' # today", text + ",",
	}
}

func TestKeysInEveryForm(t *testing.T) {
	path, want := filepath.Join(t.TempDir(), "key"), [][]byte{sampleKey}
	for _, text := range formsOfKey(sampleKey) {
		t.Setenv(KeyEnv, text)
		if cfg, err := ParseURL("gossip://:7946"); !reflect.DeepEqual(cfg.Keys, want) {
			t.Errorf("%q in the environment: %x, %v", text, cfg.Keys, err)
		}

		inUTF16 := "\xff\xfe" + strings.Join(strings.Split(strings.TrimPrefix(text, "\ufeff"), ""), "\x00") + "\x00"
		for _, text := range []string{text, inUTF16} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if keys, err := readKeyFile(path); !reflect.DeepEqual(keys, want) {
				t.Errorf("%q in a file: %x, %v", text, keys, err)
			}
		}
	}

	t.Setenv(KeyEnv, "rubbish")
	if cfg, err := ParseURL("gossip://:7946?key-file=" + path); err != nil || cfg.Keys != nil {
		t.Errorf("key-file does not override the environment: %x, %v", cfg.Keys, err)
	}
}

// Nodes that read different keys from the same file would form separate clusters.
func TestOddKeyFileGivesItsKeyOrAnError(t *testing.T) {
	path, text := filepath.Join(t.TempDir(), "key"), hex.EncodeToString(sampleKey)
	wide := strings.Join(strings.Split(text, ""), "\x00") + "\x00"
	for _, test := range []struct {
		name, content string
		isAccepted    bool
	}{
		{"comment in Latin-1", "# cl\xe9\n" + text, true},
		{"mark within the key", text[:32] + "\ufeff" + text[32:], true},
		{"Latin-1 within the key", text[:32] + "\xe9" + text[32:], false},
		{"binary", string(sampleKey), false},
		{"binary that begins like UTF-16", "\xff\xfe" + string(sampleKey[2:]), false},
		{"UTF-16 without a mark", wide, false},
		{"UTF-16 with half a character", "\xff\xfe" + wide + "\n", false},
	} {
		if err := os.WriteFile(path, []byte(test.content), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := readKeyFile(path)
		if (err == nil) != test.isAccepted || err == nil && !reflect.DeepEqual(keys, [][]byte{sampleKey}) {
			t.Errorf("%s: %x, %v", test.name, keys, err)
		}
	}
}

func TestMisplacedKeyIsNotShown(t *testing.T) {
	key := base64.StdEncoding.EncodeToString(sampleKey)
	for _, test := range []struct{ env, query, want string }{
		{"", "insecure=true", "HIGHLANDER_KEY: there is no key in it; one per line is needed, 16, 24 or 32 bytes in base64 or hex"},
		{key + "!", "", "HIGHLANDER_KEY: line 1: it is neither base64 nor hex"},
		{"", "key-file=" + key, "key-file is a key, not the path of a file; put the key into a file, or into HIGHLANDER_KEY"},
	} {
		t.Setenv(KeyEnv, test.env)
		if _, err := ParseURL("gossip://?" + test.query); err == nil || err.Error() != "gossip: cluster URL: "+test.want {
			t.Errorf("%v, want %s", err, test.want)
		}
	}
}

func TestKeyFileThatAllUsersCanReadIsRefused(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the mode says nothing on Windows")
	}
	dir, err := os.MkdirTemp("/tmp", "key") // other users cannot enter t.TempDir
	suite.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path, link := filepath.Join(dir, "key"), filepath.Join(t.TempDir(), "link")
	suite.Must(t, errors.Join(os.WriteFile(path, []byte(hex.EncodeToString(sampleKey)), 0o600), os.Symlink(path, link)))

	for _, test := range []struct {
		dir, file os.FileMode
		isRefused bool
	}{{0o755, 0o600, false}, {0o755, 0o440, false}, {0o755, 0o644, true}, {0o711, 0o404, true}, {0o750, 0o644, false}} {
		suite.Must(t, errors.Join(os.Chmod(dir, test.dir), os.Chmod(path, test.file)))
		for _, name := range []string{path, link} {
			_, err := ParseURL("gossip://?key-file=" + name)
			if (err != nil) != test.isRefused || err != nil && !strings.HasSuffix(err.Error(), "chmod o-r "+name) {
				t.Errorf("%s with mode %04o in a directory with mode %04o: %v", name, test.file, test.dir, err)
			}
		}
	}
}

// A node that kept its old key would be split from the nodes that have changed theirs.
func TestRunningNodeUsesAndReportsAKeyThatAllUsersCanRead(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the mode says nothing on Windows")
	}
	dir, err := os.MkdirTemp("/tmp", "key") // other users cannot enter t.TempDir
	suite.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	suite.Must(t, os.Chmod(dir, 0o755))

	for name, next := range map[string][]byte{"new": bytes.Repeat([]byte{1}, 32), "same": sampleKey} {
		path := filepath.Join(dir, name)
		suite.Must(t, os.WriteFile(path, []byte(hex.EncodeToString(sampleKey)), 0o600))
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			ctx, cancel := context.WithTimeout(t.Context(), 3*keyFileEvery)
			defer cancel()
			k, err := newKeys(ctx, Config{KeyFile: path}, slog.New(slog.NewTextHandler(&logged, nil)))
			suite.Must(t, err)
			suite.Must(t, errors.Join(os.WriteFile(path, []byte(hex.EncodeToString(next)), 0), os.Chmod(path, 0o644)))
			k.watch(ctx)
			if !reflect.DeepEqual(k.list, [][]byte{next}) || strings.Count(logged.String(), "chmod o-r") != 1 {
				t.Errorf("with the %s key, the keys are %x, and the log says:\n%s", name, k.list, &logged)
			}
		})
	}
}

// Any text gives valid keys or an error, and every form of a key gives that key.
func FuzzKeys(f *testing.F) {
	for _, text := range append(formsOfKey(sampleKey), "", "\xff\xfea", "'", "0x") {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		decoded, _ := smallfile.Decode(data)
		keys, err := parseKeys(string(decoded))
		if (err == nil) != (len(keys) > 0) || (Config{Keys: keys}).checkKeys() != nil {
			t.Fatalf("%x, %v", keys, err)
		}
		for _, key := range keys {
			for _, text := range formsOfKey(key) {
				if hexDigits.MatchString(strings.TrimPrefix(base64.RawStdEncoding.EncodeToString(key), "0x")) {
					continue // it is taken for hex
				}
				if again, err := parseKeys(text); !reflect.DeepEqual(again, [][]byte{key}) {
					t.Errorf("%q gives %x, %v; want %x", text, again, err, key)
				}
			}
		}
	})
}

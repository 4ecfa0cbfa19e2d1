package smallfile_test

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

var must = suite.Must

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// savedForms returns a text as editors and shells save it.
func savedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"clean":               text,
		"no final line break": strings.TrimSuffix(text, "\n"),
		"blank lines":         " \n" + text + "\n  ",
		"CRLF":                crlf,
		"byte order mark":     "\ufeff" + crlf,
		"PowerShell":          inUTF16(binary.LittleEndian, "\ufeff"+crlf),
		"UTF-16BE":            inUTF16(binary.BigEndian, "\ufeff"+text),
	}
}

func TestPasswordFilesInEveryForm(t *testing.T) {
	const want = `pä$s #"wörd`
	for form, text := range savedForms(want + "\n") {
		if got, err := smallfile.Password(write(t, text)); got != want || err != nil {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
}

func TestPasswordKeepsBytesThatAreNotUTF8(t *testing.T) {
	for _, want := range []string{"p\xe4ss", "\xff", "pass\ufffd"} {
		for _, text := range []string{want, want + "\r", "\ufeff" + want + "\r\n"} {
			if got, err := smallfile.Password(write(t, text)); got != want || err != nil {
				t.Errorf("%q: %q, %v", text, got, err)
			}
		}
	}
}

func TestFileThatIsNotTextIsRefused(t *testing.T) {
	const notText = "it has a NUL byte; want text in UTF-8, or in UTF-16 with a byte order mark"
	for _, test := range []struct{ name, text, want string }{
		{"UTF-16LE without a mark", inUTF16(binary.LittleEndian, "s3cret"), notText},
		{"UTF-16BE without a mark", inUTF16(binary.BigEndian, "s3cret"), notText},
		{"UTF-32", "\xff\xfe\x00\x00s\x00\x00\x00", notText},
		{"half a character", inUTF16(binary.LittleEndian, "\ufeffs3cret") + "\n", "it ends in the middle of a UTF-16 character; save it again, preferably in UTF-8"},
	} {
		path := write(t, test.text)
		if _, err := smallfile.Password(path); err == nil || err.Error() != "password-file: read "+path+": "+test.want {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}

func TestDoubtfulPasswordIsKeptWithAWarning(t *testing.T) {
	for password, warns := range map[string]bool{"s3 cret": false, "s3cret ": true, `"s3cret"`: true, "s3cret\nmore": true} {
		var log bytes.Buffer
		path := write(t, password+"\n")
		must(t, smallfile.CheckPassword(path, slog.New(slog.NewTextHandler(&log, nil))))
		if strings.Contains(log.String(), "level=WARN") != warns || strings.Contains(log.String(), "cret") {
			t.Errorf("%q: the log is %q", password, &log)
		}
		if got, _ := smallfile.Password(path); got != password {
			t.Errorf("%q is read as %q", password, got)
		}
	}
}

func TestPathInTheHomeDirectory(t *testing.T) {
	home := filepath.Dir(write(t, "s3cret"))
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	if got, err := smallfile.Password("~/file"); got != "s3cret" {
		t.Errorf("%q, %v", got, err)
	}
}

// newPair returns a new certificate and its key as text.
func newPair(t *testing.T) (cert, key string) {
	t.Helper()
	certFile, keyFile, err := servers.WriteSelfSigned(t.TempDir(), "127.0.0.1")
	must(t, err)
	certText, err := os.ReadFile(certFile)
	must(t, err)
	keyText, err := os.ReadFile(keyFile)
	must(t, err)
	return string(certText), string(keyText)
}

func TestPEMFilesInEveryForm(t *testing.T) {
	cert, key := newPair(t)
	other, _ := newPair(t)
	disabled, _ := newPair(t)
	want, err := smallfile.TLS{CA: write(t, cert+other)}.Roots()
	must(t, err)

	all := cert + key + other
	forms := savedForms(all)
	forms["concatenated"] = "\ufeff" + cert + "\ufeff" + key + "\ufeff" + other
	forms["with comments"] = "Bag Attributes\n" + all + "# " + disabled + "# " + strings.ReplaceAll(disabled, "\n", "\n# ")
	for form, text := range forms {
		path := write(t, text)
		var config tls.Config
		if err := (smallfile.TLS{CA: path, Cert: path, Key: path}).Apply(&config); err != nil || !config.RootCAs.Equal(want) {
			t.Errorf("%s: other roots, or %v", form, err)
		}
	}
}

func TestDamagedPEMIsRefused(t *testing.T) {
	cert, key := newPair(t)
	other, _ := newPair(t)
	lines := strings.SplitAfter(other, "\n")
	block, _ := pem.Decode([]byte(other))
	const (
		damaged = "a PEM block is damaged; want complete blocks with their original line breaks, each BEGIN and END on a line of its own, and no indentation"
		notText = "it has a NUL byte; want PEM text in UTF-8, or in UTF-16 with a byte order mark"
	)
	for _, test := range []struct{ name, text, want string }{
		{"indented", "  " + strings.ReplaceAll(other, "\n", "\n  "), damaged},
		{"one line", strings.ReplaceAll(other, "\n", " "), damaged},
		{"as in JSON", strings.ReplaceAll(other, "\n", `\n`), damaged},
		{"CR", strings.ReplaceAll(other, "\n", "\r"), damaged},
		{"joined blocks", strings.TrimSpace(other) + other, damaged},
		{"no beginning", other[1:], damaged},
		{"no end", other[:len(other)/2], damaged},
		{"lost line", strings.Replace(other, lines[2], "", 1), damaged},
		{"not base64", strings.Replace(other, lines[2], "!"+lines[2], 1), damaged},
		{"UTF-16 without a mark", inUTF16(binary.LittleEndian, other), notText},
		{"DER", string(block.Bytes), notText},
	} {
		good := write(t, cert+key)
		for _, bad := range []string{write(t, test.text), write(t, cert+key+test.text)} {
			for param, files := range map[string]smallfile.TLS{
				"ca-file": {CA: bad}, "cert-file": {Cert: bad, Key: good}, "key-file": {Cert: good, Key: bad},
			} {
				if err := files.Apply(new(tls.Config)); err == nil || err.Error() != param+": read "+bad+": "+test.want {
					t.Errorf("%s as %s: %v", test.name, param, err)
				}
			}
		}
	}
}

func TestCertificateIsReadForEachHandshake(t *testing.T) {
	cert, key := newPair(t)
	path := write(t, cert+key)
	var config tls.Config
	must(t, smallfile.TLS{Cert: path, Key: path}.Apply(&config))
	before, err := config.GetClientCertificate(nil)
	must(t, err)

	cert, key = newPair(t)
	must(t, os.WriteFile(path, []byte(cert+key), 0o600))
	after, err := config.GetClientCertificate(nil)
	must(t, err)
	if after.Leaf.Equal(before.Leaf) {
		t.Error("the renewed certificate is not used")
	}
}

func TestBadTLSFiles(t *testing.T) {
	cert, key := newPair(t)
	_, otherKey := newPair(t)
	for want, files := range map[string]smallfile.TLS{
		"no certificate in PEM format": {CA: write(t, key)},
		"not a regular file":           {CA: t.TempDir()},
		"needed together":              {Key: write(t, key)},
		"does not match":               {Cert: write(t, cert), Key: write(t, otherKey)},
		"may have been switched":       {Cert: write(t, key), Key: write(t, cert)},
		"is encrypted":                 {Cert: write(t, cert), Key: write(t, string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("opaque")})))},
	} {
		if err := files.Apply(new(tls.Config)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestSizeLimit(t *testing.T) {
	path := write(t, "12345")
	if text, err := smallfile.Read(path, 5); string(text) != "12345" {
		t.Errorf("at the limit: %q, %v", text, err)
	}
	if _, err := smallfile.Read(path, 4); err == nil || err.Error() != "read "+path+": it has 5 bytes; at most 4 are allowed" {
		t.Errorf("above the limit: %v", err)
	}
}

package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"testing/fstest"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// baseFiles returns the files that every image has, and the program's path among them.
func baseFiles(program string) (files fs.FS, entrypoint string, err error) {
	binary, err := os.ReadFile(program)
	if err != nil {
		return nil, "", err
	}

	path := "usr/bin/" + filepath.Base(program)
	return fstest.MapFS{
		path:                                {Data: binary, Mode: 0o755},
		"etc/ssl/certs/ca-certificates.crt": {Data: certificates()},
	}, "/" + path, nil
}

// certificates returns Mozilla's roots as PEM. Those of this machine might include a private CA.
func certificates() []byte {
	var text []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot express that a root is only partly trusted
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

// tarOf archives files as root's and readable by all. Unlike [tar.Writer.AddFS], it records neither
// their owners nor their times.
func tarOf(files fs.FS) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		return addFile(w, files, name, entry)
	})
	if err != nil {
		return nil, err
	}

	err = w.Close()
	return archive.Bytes(), err
}

func addFile(w *tar.Writer, files fs.FS, name string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}

	var data []byte
	header := tar.Header{Name: name, Mode: 0o755}
	switch {
	case info.IsDir():
		header.Typeflag, header.Name = tar.TypeDir, name+"/"
	case info.Mode()&fs.ModeSymlink != 0:
		header.Typeflag = tar.TypeSymlink
		header.Linkname, err = fs.ReadLink(files, name)
	default:
		data, err = fs.ReadFile(files, name)
		header.Size = int64(len(data))
		if info.Mode()&0o100 == 0 {
			header.Mode = 0o644
		}
	}
	if err != nil {
		return err
	}

	if err := w.WriteHeader(&header); err != nil {
		return err
	}
	_, err = w.Write(data)
	return err
}

package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/content/oci"
	"oras.land/oras-go/v2/registry"
)

// user is numeric, so that the kubelet can verify runAsNonRoot.
const user = "65532:65532"

type image struct {
	name       string
	arch       string
	entrypoint string
	layers     []fs.FS
}

// archive returns the image as a tar file with an OCI image layout.
func (img image) archive(ctx context.Context) ([]byte, error) {
	if ref, err := registry.ParseReference(img.name); err != nil || ref.ValidateReferenceAsTag() != nil {
		return nil, fmt.Errorf("name %q: REGISTRY/REPOSITORY:TAG is allowed", img.name)
	}

	dir, err := os.MkdirTemp("", "image")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	layout, err := oci.NewWithContext(ctx, dir)
	if err != nil {
		return nil, err
	}

	manifest, err := img.pushContent(ctx, layout)
	if err != nil {
		return nil, err
	}
	root, err := pushJSON(ctx, layout, v1.MediaTypeImageManifest, manifest)
	if err != nil {
		return nil, err
	}
	root.Platform = new(img.platform())
	root.Annotations = map[string]string{"io.containerd.image.name": img.name}
	if err := layout.Tag(ctx, root, img.name); err != nil {
		return nil, err
	}

	if err := img.writeDockerManifest(dir, manifest); err != nil {
		return nil, err
	}
	if err := os.Remove(filepath.Join(dir, "ingest")); err != nil { // the store's temporary directory
		return nil, err
	}
	return tarOf(os.DirFS(dir))
}

func (img image) platform() v1.Platform { return v1.Platform{OS: "linux", Architecture: img.arch} }

// pushContent stores the layers and the configuration, and returns the manifest that lists them.
func (img image) pushContent(ctx context.Context, layout *oci.Store) (manifest v1.Manifest, err error) {
	manifest = v1.Manifest{SchemaVersion: 2, MediaType: v1.MediaTypeImageManifest}
	config := v1.Image{
		Created:  new(time.Unix(0, 0).UTC()),
		Platform: img.platform(),
		Config:   v1.ImageConfig{User: user, Entrypoint: []string{img.entrypoint}, Env: []string{"PATH=/usr/bin:/bin"}},
		RootFS:   v1.RootFS{Type: "layers"},
	}

	for _, files := range img.layers {
		plain, err := tarOf(files)
		if err != nil {
			return manifest, err
		}
		layer, err := pushLayer(ctx, layout, plain)
		if err != nil {
			return manifest, err
		}
		manifest.Layers = append(manifest.Layers, layer)
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digest.FromBytes(plain))
	}

	manifest.Config, err = pushJSON(ctx, layout, v1.MediaTypeImageConfig, config)
	return manifest, err
}

func pushLayer(ctx context.Context, layout *oci.Store, plain []byte) (v1.Descriptor, error) {
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestSpeed) // the level is valid
	_, err := w.Write(plain)
	if err := errors.Join(err, w.Close()); err != nil {
		return v1.Descriptor{}, err
	}
	return oras.PushBytes(ctx, layout, v1.MediaTypeImageLayerGzip, compressed.Bytes())
}

func pushJSON[T v1.Image | v1.Manifest](ctx context.Context, layout *oci.Store, mediaType string, value T) (v1.Descriptor, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return v1.Descriptor{}, err
	}
	return oras.PushBytes(ctx, layout, mediaType, data)
}

// dockerManifest is an element of manifest.json. Docker's classic image store reads that file
// instead of the OCI index.
type dockerManifest struct {
	Config   string
	RepoTags []string
	Layers   []string
}

func (img image) writeDockerManifest(dir string, manifest v1.Manifest) error {
	docker := dockerManifest{Config: blobPath(manifest.Config), RepoTags: []string{img.name}}
	for _, layer := range manifest.Layers {
		docker.Layers = append(docker.Layers, blobPath(layer))
	}

	data, err := json.Marshal([]dockerManifest{docker})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "manifest.json"), data, 0o644)
}

func blobPath(blob v1.Descriptor) string {
	return path.Join(v1.ImageBlobsDir, blob.Digest.Algorithm().String(), blob.Digest.Encoded())
}

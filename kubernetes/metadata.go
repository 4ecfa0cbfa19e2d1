package kubernetes

import (
	"maps"
	"sync"

	coordination "k8s.io/api/coordination/v1"
)

// seenMetadata remembers the labels and annotations of each object that Watch has reported. An update
// replaces the whole object, so it has to repeat those that other programs have added. None is lost to
// a race: the update fails unless it is based on the latest version.
//
// The zero value is ready to use, and the methods may be called concurrently.
type seenMetadata struct {
	mu     sync.Mutex
	byName map[string]metadata
}

type metadata struct{ labels, annotations map[string]string }

// reset forgets all objects but the given ones.
func (s *seenMetadata) reset(objects []coordination.Lease) {
	byName := make(map[string]metadata, len(objects))
	for i := range objects {
		byName[objects[i].Name] = metadata{objects[i].Labels, objects[i].Annotations}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.byName = byName
}

// note records a change of an object. Call reset first.
func (s *seenMetadata) note(o *coordination.Lease, deleted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if deleted {
		delete(s.byName, o.Name)
	} else {
		s.byName[o.Name] = metadata{o.Labels, o.Annotations}
	}
}

// addTo adds the labels and annotations of other programs to an object from [layout.object].
func (s *seenMetadata) addTo(o *coordination.Lease) {
	s.mu.Lock()
	seen := s.byName[o.Name]
	s.mu.Unlock()

	labels, annotations := make(map[string]string), make(map[string]string)
	maps.Copy(labels, seen.labels)
	maps.Copy(labels, o.Labels)
	maps.Copy(annotations, seen.annotations)
	delete(annotations, beatAnnotation) // an ended session has none
	maps.Copy(annotations, o.Annotations)
	o.Labels, o.Annotations = labels, annotations
}

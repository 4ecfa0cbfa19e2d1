package hooks

// CrowdSize is the number of nodes on a server above which standbys rest.
type CrowdSize int

// CrowdSizer is the optional interface with which the store of a simulation lowers the [CrowdSize].
type CrowdSizer interface{ CrowdSize() CrowdSize }

// Package manual has only tests. They check the manual as a whole: its links, that a test takes each block of the
// guides, and that the troubleshooting page and the picture of the layers agree with the source.
package manual

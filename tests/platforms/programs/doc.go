// Package programs runs real programs directly and under highlander, and compares what they do. It
// has only tests, which belong to the soak check and need root on Debian. The function
// install_programs of .ci/install installs the programs.
package programs

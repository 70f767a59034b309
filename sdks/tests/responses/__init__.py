"""One table of odd responses, against each way in which either SDK speaks HTTP."""

"""Workers that stay warm: each is a run, and calls reach it through its port."""

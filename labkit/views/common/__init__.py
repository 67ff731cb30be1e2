"""Code shared by all views: base widgets, frames, SVG and static output."""

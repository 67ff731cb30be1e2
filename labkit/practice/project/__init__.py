"""The project: one application that the learner carries through the course, in milestones."""

"""Finding each student's work among the files that a class has handed in.

A download may hold `Ada Quill_5101_assignsubmission_file/07-volumes.zip` beside an untouched
notebook of hers and a classmate's PDF. `uploads` and `archives` list the files, `origin` and
`downloads` read the students' names from the paths, and `attempts` picks the notebook with her
work. `students` attributes the files, `assembly` puts each student's together, and `discovery`
returns one `Submission` for each student, with the names of the files that none of them holds.
"""
